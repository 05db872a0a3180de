#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace rutile::store {

// What readers on other stores ask of a region's leader besides where the moment of their read
// lies. Called on the leader's store, before that moment is named, and so that the leader leads
// then and in no earlier term. Any thread.
class ReadAdmission {
 public:
  virtual ~ReadAdmission() = default;
  // The answer, never empty; empty if the question cannot be read.
  virtual std::string Admit(RegionId region, std::string_view question) = 0;
};

// Stands behind the questions of several readers, and behind their answers, where all of them go by
// locks: such readers see what is locked until the leader has applied it. No question or answer is
// encoded like that.
inline constexpr std::string_view kAllGoByLocks = "\xFF";

// Several questions, or their answers in the same order, as one string. Nothing, if it is none.
std::string WriteList(const std::vector<std::string>& items);
std::vector<std::string> ReadList(std::string_view bytes);

}  // namespace rutile::store

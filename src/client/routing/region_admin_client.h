#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "client/routing/region_request_sender.h"

namespace rutile::client {

// What is done to regions wherever they are led: for those who answer placement's calls. Safe from
// any thread; callbacks run on the executor.
class RegionCalls : public Operations {
 public:
  using Operations::executor;
  using Operations::Operations;

  // Regions by where they begin.
  using Begun = std::map<std::string, RegionId>;
  // Cuts regions so that one begins at each of these places, which are as regions have their
  // borders. Hands on those that do, and why others do not.
  using SplitDone = UniqueFunction<void(const Begun&, const Status&)>;
  void SplitAt(std::vector<std::string> places, SplitDone done);
  // Has the leader of a region hand over to another peer. OK: it was asked.
  void TransferLeadership(const std::string& leader_address, RegionId region, PeerId to,
                          std::function<void(Status)> done);

 private:
  struct Cutting;
  std::shared_ptr<RegionCalls> Self() {
    return std::static_pointer_cast<RegionCalls>(shared_from_this());
  }
  void GoOn(const std::shared_ptr<Cutting>& cutting);
};

}  // namespace rutile::client

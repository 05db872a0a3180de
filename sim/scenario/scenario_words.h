#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/time.h"
#include "sim/scenario/scenario_text.h"

namespace rutile::sim {

// The links from each node of `from` to each node of `to`. Nodes are numbered from 1.
struct ScenarioLinks {
  std::vector<std::size_t> from;
  std::vector<std::size_t> to;
  bool both_ways = false;

  bool Match(std::size_t sender, std::size_t receiver) const;
};

// Parses the words of one statement from left to right. Each parsing method consumes one word if it
// succeeds. Otherwise it returns an error that says what was expected and what was found, to which
// the caller adds the file and line. Not thread-safe.
class ScenarioWords {
 public:
  // `nodes` are the names of the nodes, in order. Both arguments must outlive this object.
  ScenarioWords(const ScenarioLine& line, const std::vector<std::string>& nodes)
      : line_(line), nodes_(nodes) {}

  bool done() const { return next_ == line_.words.size(); }
  // Returns the next word without consuming it, or an empty string if it is quoted or there is
  // none.
  std::string_view Peek() const;
  bool PeekIsString() const { return !done() && line_.words[next_].quoted; }
  // Consumes the next word if it equals `word`, and returns whether it did.
  bool Accept(std::string_view word);
  // Like Accept(), but returns an error if the next word is different.
  Status Require(std::string_view word);

  // Parses any unquoted word. `what` describes the expected word in an error.
  Result<std::string> Word(std::string_view what);
  Result<std::string> QuotedString();
  Result<std::uint64_t> Number();
  bool PeekIsNumber() const;
  Result<Duration> Span();     // For example 150ms or 2s.
  Result<LogId> Id();          // For example 11@2, which is index 11 of term 2.
  Result<std::size_t> Node();  // A node name. Returns its number, counted from 1.
  // Parses A->B, with exactly one sender and one receiver.
  Result<std::pair<std::size_t, std::size_t>> Link();
  Result<ScenarioLinks> Links();  // For example A->B, A-B, A->C,D or *->B.
  // Parses a word such as writer(A), where `what` is "writer", and returns the node.
  Result<std::size_t> NodeIn(std::string_view what);
  // Returns an error unless all words have been consumed.
  Status End() const;

  Result<std::size_t> NodeNamed(std::string_view name) const;
  // Returns an error about the next word, such as "expected a node (A, B, C), found 'x'".
  Status Expected(std::string_view what) const;
  static Status Mismatch(std::string_view expected, std::string_view found);

 private:
  std::string NamesOfNodes() const;
  Result<std::vector<std::size_t>> NodesNamed(std::string_view name) const;

  const ScenarioLine& line_;
  const std::vector<std::string>& nodes_;
  std::size_t next_ = 0;
};

// Parses an unsigned decimal number. Fails on any other character and on overflow.
Result<std::uint64_t> ParseScenarioNumber(std::string_view word);
Result<LogId> ParseScenarioId(std::string_view word);
// Parses a log of consecutive entries, such as "1..3@1 4@2".
Result<std::vector<LogId>> ParseScenarioLog(std::string_view text);
// Formats a log in the syntax of ParseScenarioLog().
std::string DescribeScenarioLog(const std::vector<LogId>& ids);

}  // namespace rutile::sim

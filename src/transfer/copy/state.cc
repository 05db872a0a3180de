#include "transfer/copy/state.h"

#include <fmt/core.h>

#include <sstream>
#include <utility>

#include "base/hex.h"

namespace rutile::copy {
namespace {

constexpr std::string_view kStateHeader = "rutile copy state 1";
// Version 2 adds the lines of a FollowState, and is written only if there is one.
constexpr std::string_view kFollowStateHeader = "rutile copy state 2";
constexpr std::string_view kDone = "done";

// The prefix keeps an empty key from being an empty word.
std::string KeyToWord(const std::string& key) { return "x" + ToHex(key); }

std::optional<std::string> WordToKey(std::string_view word) {
  return word.starts_with('x') ? FromHex(word.substr(1)) : std::nullopt;
}

std::optional<Segment> ReadSegment(std::istream& in) {
  std::string lower_word;
  std::string upper_word;
  std::string next_word;
  in >> lower_word >> upper_word >> next_word;
  const std::optional<std::string> lower = WordToKey(lower_word);
  const std::optional<std::string> upper = WordToKey(upper_word);
  const std::optional<std::string> next = WordToKey(next_word);
  if (!lower || !upper || (!next && next_word != kDone)) return std::nullopt;
  return Segment{.range = {*lower, *upper}, .next = next};
}

std::string EncodeFollowState(const FollowState& follow) {
  return fmt::format("checkpoint {}\npending {}\nconsistent {}\nstopped {:d}\nlag {} {}\n",
                     follow.position.checkpoint, follow.position.pending,
                     follow.position.consistent_from, follow.is_stopped, follow.lag_ms,
                     follow.updated_at_ms);
}

// Reads the rest of the line that starts with `word`. Returns false if it is another kind of line.
bool ReadFollowLine(const std::string& word, std::istream& in, FollowState* follow) {
  if (word == "checkpoint") {
    in >> follow->position.checkpoint;
  } else if (word == "pending") {
    in >> follow->position.pending;
  } else if (word == "consistent") {
    in >> follow->position.consistent_from;
  } else if (word == "stopped") {
    in >> follow->is_stopped;
  } else if (word == "lag") {
    in >> follow->lag_ms >> follow->updated_at_ms;
  } else {
    return false;
  }
  return true;
}

}  // namespace

std::string EncodeState(const State& state) {
  std::string text = fmt::format("{}\n{}\ntimestamp {}\nexpiry {}\n",
                                 state.follow ? kFollowStateHeader : kStateHeader, state.identity,
                                 state.timestamp, state.first_expiry);
  if (state.follow) text += EncodeFollowState(*state.follow);
  if (const std::optional<Checksum>& sum = state.destination) {
    text += fmt::format("destination {} {} {}\n", sum->crc64_xor, sum->pairs, sum->bytes);
  }
  for (const auto& [range, next] : state.segments) {
    text += fmt::format("segment {} {} {}\n", KeyToWord(range.lower), KeyToWord(range.upper),
                        next ? KeyToWord(*next) : std::string(kDone));
  }
  return text;
}

std::optional<State> DecodeState(std::string_view text) {
  std::istringstream in{std::string(text)};
  State state;
  std::string word;
  std::getline(in, word);
  if (word == kFollowStateHeader) state.follow.emplace();
  if (!state.follow && word != kStateHeader) return std::nullopt;
  std::getline(in, state.identity);
  while (in >> word) {
    if (word == "timestamp") {
      in >> state.timestamp;
    } else if (word == "expiry") {
      in >> state.first_expiry;
    } else if (word == "destination") {
      Checksum& sum = state.destination.emplace();
      in >> sum.crc64_xor >> sum.pairs >> sum.bytes;
    } else if (!state.follow || !ReadFollowLine(word, in, &*state.follow)) {
      std::optional<Segment> segment = word == "segment" ? ReadSegment(in) : std::nullopt;
      if (!segment) return std::nullopt;
      state.segments.push_back(*std::move(segment));
    }
    if (in.fail()) return std::nullopt;
  }
  return state;
}

Result<std::optional<State>> LoadState(const job::StateFile& file) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> text, file.Load());
  std::optional<State> state = text ? DecodeState(*text) : std::nullopt;
  if (state || !text) return state;
  return Status(Code::kFailedPrecondition,
                file.path() + " is not the state of a copy, or a newer version of rutile wrote it");
}

}  // namespace rutile::copy

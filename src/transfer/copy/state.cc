#include "transfer/copy/state.h"

#include <fmt/core.h>

#include <algorithm>
#include <sstream>
#include <utility>

#include "base/hex.h"

namespace rutile::copy {
namespace {

constexpr std::string_view kDone = "done";

// A state is written in the lowest version that has its lines. Versions 2 and 4 have those of a
// FollowState, and versions 3 and 4 have digests.
std::string StateHeader(bool follows, bool has_digests) {
  return fmt::format("rutile copy state {}", 1 + (follows ? 1 : 0) + (has_digests ? 2 : 0));
}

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
  const bool has_digests = std::ranges::any_of(
      state.segments, [](const Segment& one) { return one.digest.has_value(); });
  std::string text = fmt::format("{}\n{}\ntimestamp {}\nexpiry {}\n",
                                 StateHeader(state.follow.has_value(), has_digests), state.identity,
                                 state.timestamp, state.first_expiry);
  if (state.follow) text += EncodeFollowState(*state.follow);
  if (const std::optional<Checksum>& sum = state.destination) {
    text += fmt::format("destination {} {} {}\n", sum->crc64_xor, sum->pairs, sum->bytes);
  }
  for (const auto& [range, next, digest] : state.segments) {
    text += fmt::format("segment {} {} {}\n", KeyToWord(range.lower), KeyToWord(range.upper),
                        next ? KeyToWord(*next) : std::string(kDone));
    if (digest) text += fmt::format("digest {}\n", *digest);
  }
  return text;
}

std::optional<State> DecodeState(std::string_view text) {
  std::istringstream in{std::string(text)};
  State state;
  std::string word;
  std::getline(in, word);
  const auto has_header = [&word](bool follows) {
    return word == StateHeader(follows, /*has_digests=*/false) ||
           word == StateHeader(follows, /*has_digests=*/true);
  };
  if (has_header(/*follows=*/true)) state.follow.emplace();
  if (!state.follow && !has_header(/*follows=*/false)) return std::nullopt;
  std::getline(in, state.identity);
  while (in >> word) {
    if (word == "timestamp") {
      in >> state.timestamp;
    } else if (word == "expiry") {
      in >> state.first_expiry;
    } else if (word == "destination") {
      Checksum& sum = state.destination.emplace();
      in >> sum.crc64_xor >> sum.pairs >> sum.bytes;
    } else if (word == "digest" && !state.segments.empty()) {
      in >> state.segments.back().digest.emplace();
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

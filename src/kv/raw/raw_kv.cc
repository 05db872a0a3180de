#include "kv/raw/raw_kv.h"

#include <fmt/core.h>

#include "codec/crc64.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"

namespace rutile::kv {
namespace {

constexpr engine::Family kFamily = engine::Family::kDefault;
// Of all times that a value may end at: it never comes.
constexpr std::uint64_t kLastSecond = UINT64_MAX;

std::optional<store::RegionError> NotInRegion(const store::Region& region, std::string_view key) {
  if (region.Contains(key)) return std::nullopt;
  return store::NotIn(region, std::string(key));
}

// The part of `range` that lies in the region, as a forward range of engine keys; nothing when the
// range does not begin in the region.
std::optional<engine::Bounds> Clip(const store::Region& region, const RawRange& range,
                                   bool reverse) {
  std::string_view lower = range.start;
  std::string_view upper = range.end;
  if (reverse) std::swap(lower, upper);
  if (!reverse && !region.Contains(lower)) return std::nullopt;
  if (reverse && ((!upper.empty() && upper <= region.start_key) ||
                  (!region.end_key.empty() && (upper.empty() || upper > region.end_key)))) {
    return std::nullopt;
  }
  if (lower < region.start_key) lower = region.start_key;
  if (!region.end_key.empty() && (upper.empty() || upper > region.end_key)) upper = region.end_key;
  return engine::Bounds{.lower = codec::DataKey(lower), .upper = codec::DataEndKey(upper)};
}

Status CheckRange(const RawRange& range, bool reverse) {
  const std::string& low = reverse ? range.end : range.start;
  const std::string& high = reverse ? range.start : range.end;
  if (high.empty() || low < high) return {};
  return Status(Code::kInvalidArgument,
                low == high ? "the range is empty: both borders are the same"
                            : "the range is reversed: its lower border lies above its upper one");
}

// How a range is walked.
struct Way {
  bool reverse = false;
  bool is_encoded = false;  // The keys are.
  std::uint64_t now_seconds = 0;
};

// The user's key in a stored one.
Result<std::string> Shown(std::string_view stored, bool is_encoded) {
  if (!is_encoded) return std::string(stored);
  std::string_view rest = stored;
  std::optional<std::string> key = codec::TakeMemcomparable(&rest);
  if (key && rest.empty()) return *std::move(key);
  return Status(Code::kCorruption,
                fmt::format("a raw key of {} bytes is not in its comparable form; this node's data "
                            "is damaged: have it rebuilt from the other replicas",
                            stored.size()));
}

// Walks over the live pairs of ranges, one range after the other, in as many turns as it takes.
class RangeWalk {
 public:
  // `limit`: pairs of each range.
  RangeWalk(std::vector<RawRange> ranges, std::uint64_t limit, const Way& way)
      : ranges_(std::move(ranges)), limit_(limit), way_(way) {}

  // Calls `visit(key, value)` for each pair. Nothing: there is more, for another turn. After the
  // first one, everything is visited again.
  template <class Visit>
  std::optional<RawReply<Done>> Go(const store::ReadView& view, Visit visit) {
    std::optional<RawReply<Done>> ending = GoOn(view, visit);
    if (!ending && view.turn->is_first()) {
      iterator_ = nullptr;
      next_ = 0;
    }
    return ending;
  }

 private:
  template <class Visit>
  std::optional<RawReply<Done>> GoOn(const store::ReadView& view, Visit& visit) {
    for (; next_ < ranges_.size(); ++next_, iterator_ = nullptr) {
      if (view.turn->IsOver()) return std::nullopt;
      if (iterator_ == nullptr) {
        std::optional<engine::Bounds> bounds = Clip(view.region, ranges_[next_], way_.reverse);
        if (!bounds) return store::RegionError(store::NotIn(view.region, ranges_[next_].start));
        view.turn->NoteKey(ranges_[next_].start);
        Begin(view, *std::move(bounds));
      }
      while (left_ > 0 && iterator_->Valid()) {
        if (view.turn->IsOver()) return std::nullopt;
        if (Status status = VisitOne(view, visit); !status.ok()) return status;
      }
      if (left_ == 0 || iterator_->status().ok()) continue;
      if (store::ReadTurn::HasSkippedTooMany(iterator_->status())) return std::nullopt;
      return iterator_->status();
    }
    return Done();
  }

  void Begin(const store::ReadView& view, engine::Bounds bounds) {
    left_ = limit_;
    bounds.max_skipped = view.turn->max_skipped();
    bounds.is_bulk = !view.turn->is_first();
    iterator_ = view.snapshot.NewIterator(kFamily, std::move(bounds));
    if (left_ == 0) return;
    way_.reverse ? iterator_->SeekBefore({}) : iterator_->Seek({});
    view.turn->LookUp(0);
  }

  // Of what the iterator stands on, and moves it on if that was not the last.
  template <class Visit>
  Status VisitOne(const store::ReadView& view, Visit& visit) {
    view.turn->Step(iterator_->key().size() + iterator_->value().size());
    RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(iterator_->value()));
    if (raw.IsLive(way_.now_seconds)) {
      RUTILE_ASSIGN_OR_RETURN(std::string key,
                              Shown(codec::UserKey(iterator_->key()), way_.is_encoded));
      visit(std::move(key), raw.value);
      if (--left_ == 0) return {};
    }
    way_.reverse ? iterator_->Prev() : iterator_->Next();
    return {};
  }

  std::vector<RawRange> ranges_;
  std::uint64_t limit_;
  Way way_;
  std::size_t next_ = 0;  // The range that is being walked over.
  std::uint64_t left_ = 0;
  std::unique_ptr<engine::Iterator> iterator_;  // Null: at the beginning of the range.
};

// Why a walk ended early, if so.
template <class T>
std::optional<RawReply<T>> ErrorOf(RawReply<Done> ending) {
  if (auto* error = std::get_if<store::RegionError>(&ending)) return std::move(*error);
  if (auto* status = std::get_if<Status>(&ending)) return std::move(*status);
  return std::nullopt;
}

// Whole seconds until then; one at least, since zero stands for ever.
std::uint64_t SecondsUntil(std::uint64_t expires_at, std::uint64_t now_millis) {
  const std::uint64_t now = now_millis / 1000;
  return expires_at > now ? expires_at - now : 1;
}

// What a pair costs in memory beside its bytes.
constexpr std::size_t kPairBytes = sizeof(KeyValue);

// The live value of a key.
Result<std::optional<RawValue>> Find(const store::ReadView& view, std::string_view key,
                                     std::uint64_t now_seconds, std::string* stored) {
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> found,
                          view.snapshot.Get(kFamily, codec::DataKey(key)));
  view.turn->NoteKey(key);
  if (!found) return std::optional<RawValue>();
  *stored = std::move(*found);
  RUTILE_ASSIGN_OR_RETURN(const RawValue raw, DecodeRawValue(*stored));
  if (!raw.IsLive(now_seconds)) return std::optional<RawValue>();
  return std::optional(raw);
}

}  // namespace

Status RawKv::CheckKey(std::string_view key) const {
  if (key.size() > limits_.max_key_bytes) {
    return Status(Code::kInvalidArgument,
                  "the key has " + std::to_string(key.size()) + " bytes, the limit is " +
                      std::to_string(limits_.max_key_bytes) + " (option max-key-bytes)");
  }
  return {};
}

Status RawKv::CheckValue(std::string_view key, std::string_view value) const {
  RUTILE_RETURN_IF_ERROR(CheckKey(key));
  if (value.empty() && !limits_.allow_empty_values) {
    return Status(Code::kInvalidArgument, "the value is empty (option allow-empty-values)");
  }
  if (value.size() > limits_.max_value_bytes) {
    return Status(Code::kInvalidArgument,
                  "the value has " + std::to_string(value.size()) + " bytes, the limit is " +
                      std::to_string(limits_.max_value_bytes) + " (option max-value-bytes)");
  }
  return {};
}

std::string RawKv::Stored(std::string key) const {
  return IsEncoded() && !key.empty() ? codec::EncodeMemcomparable(key) : std::move(key);
}

std::vector<RawRange> RawKv::Stored(std::vector<RawRange> ranges) const {
  for (RawRange& range : ranges) {
    range.start = Stored(std::move(range.start));
    range.end = Stored(std::move(range.end));
  }
  return ranges;
}

template <class T, class F>
void RawKv::Read(const store::RequestHeader& header, RawDone<T> done, F read) {
  store_.Read(header, [done = std::move(done), read = std::move(read)](
                          const store::ReadView* view, const store::RegionError* error) mutable {
    if (view == nullptr) return done(*error);
    std::optional<RawReply<T>> reply = read(*view);
    if (!reply) return view->turn->GoOn();
    done(store::OrComeAgain(view->region, *std::move(reply)));
  });
}

template <class T>
void RawKv::Refuse(const store::RequestHeader& header, Status why, RawDone<T> done) {
  Read<T>(header, std::move(done),
          [why = std::move(why)](const store::ReadView&) -> RawReply<T> { return why; });
}

std::uint64_t RawKv::ExpiryOf(std::uint64_t ttl_seconds) const {
  if (ttl_seconds == 0) return 0;
  const std::uint64_t now = clock_.WallMillis() / 1000;
  return ttl_seconds > kLastSecond - now ? kLastSecond : now + ttl_seconds;
}

void RawKv::Get(const store::RequestHeader& header, std::string key,
                RawDone<std::optional<std::string>> done) {
  using Reply = RawReply<std::optional<std::string>>;
  if (Status status = CheckKey(key); !status.ok()) {
    return Refuse(header, std::move(status), std::move(done));
  }
  Read<std::optional<std::string>>(
      header, std::move(done),
      [key = Stored(std::move(key)), now = NowSeconds()](const store::ReadView& view) -> Reply {
        if (auto error = NotInRegion(view.region, key)) return std::move(*error);
        std::string stored;
        Result<std::optional<RawValue>> found = Find(view, key, now, &stored);
        if (!found.ok()) return found.status();
        if (!found.value()) return std::optional<std::string>();
        view.turn->Step(stored.size());
        stored.resize(found.value()->value.size());  // The value is the front of what is stored.
        return std::optional(std::move(stored));
      });
}

void RawKv::BatchGet(const store::RequestHeader& header, std::vector<std::string> keys,
                     RawDone<std::vector<KeyValue>> done) {
  using Reply = RawReply<std::vector<KeyValue>>;
  for (const std::string& key : keys) {
    if (Status status = CheckKey(key); !status.ok()) {
      return Refuse(header, std::move(status), std::move(done));
    }
  }
  Read<std::vector<KeyValue>>(header, std::move(done),
                              [this, keys = std::move(keys), now = NowSeconds(),
                               next = std::size_t{0}, pairs = std::vector<KeyValue>()](
                                  const store::ReadView& view) mutable -> std::optional<Reply> {
                                for (; next < keys.size(); ++next) {
                                  if (view.turn->IsOver()) return std::nullopt;
                                  std::string& key = keys[next];
                                  const std::string at = Stored(key);
                                  if (auto error = NotInRegion(view.region, at))
                                    return std::move(*error);
                                  std::string stored;
                                  Result<std::optional<RawValue>> found =
                                      Find(view, at, now, &stored);
                                  if (!found.ok()) return found.status();
                                  view.turn->LookUp(stored.size());
                                  if (!found.value()) continue;
                                  stored.resize(found.value()->value.size());
                                  view.turn->Keep(kPairBytes + key.size() + stored.size());
                                  pairs.push_back({std::move(key), std::move(stored)});
                                }
                                return std::move(pairs);
                              });
}

void RawKv::Propose(const store::RequestHeader& header, store::Command command,
                    store::WriteDone done) {
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the hold owns it until it has run.
  hold_.Pass([this, header, command = std::move(command), done = std::move(done)]() mutable {
    store_.Write(header, std::move(command), std::move(done));
  });
}

void RawKv::Write(const store::RequestHeader& header, std::vector<store::Mutation> mutations,
                  RawDone<Done> done) {
  store::Command command{
      .epoch = {}, .now_seconds = NowSeconds(), .mutations = std::move(mutations)};
  Propose(header, std::move(command),
          [done = std::move(done)](store::WriteOutcome outcome) mutable {
            if (auto* error = std::get_if<store::RegionError>(&outcome))
              return done(std::move(*error));
            done(Done{});
          });
}

void RawKv::Put(const store::RequestHeader& header, std::vector<RawPair> pairs,
                RawDone<Done> done) {
  std::vector<store::Mutation> mutations;
  mutations.reserve(pairs.size());
  for (RawPair& pair : pairs) {
    if (Status status = CheckValue(pair.key, pair.value); !status.ok()) {
      return Refuse(header, std::move(status), std::move(done));
    }
    mutations.push_back({.kind = store::Mutation::Kind::kPut,
                         .family = kFamily,
                         .key = Stored(std::move(pair.key)),
                         .value = EncodeRawValue(pair.value, ExpiryOf(pair.ttl_seconds))});
  }
  if (mutations.empty()) return done(Done{});
  Write(header, std::move(mutations), std::move(done));
}

void RawKv::Delete(const store::RequestHeader& header, std::vector<std::string> keys,
                   RawDone<Done> done) {
  std::vector<store::Mutation> mutations;
  mutations.reserve(keys.size());
  for (std::string& key : keys) {
    if (Status status = CheckKey(key); !status.ok()) {
      return Refuse(header, std::move(status), std::move(done));
    }
    mutations.push_back(
        {.kind = store::Mutation::Kind::kDelete, .family = kFamily, .key = Stored(std::move(key))});
  }
  if (mutations.empty()) return done(Done{});
  Write(header, std::move(mutations), std::move(done));
}

void RawKv::DeleteRange(const store::RequestHeader& header, std::string start, std::string end,
                        RawDone<Done> done) {
  if (Status status = CheckRange({start, end}, false); !status.ok()) {
    return Refuse(header, std::move(status), std::move(done));
  }
  Write(header,
        {{.kind = store::Mutation::Kind::kDeleteRange,
          .family = kFamily,
          .key = Stored(std::move(start)),
          .value = Stored(std::move(end))}},
        std::move(done));
}

void RawKv::Scan(const store::RequestHeader& header, std::vector<RawRange> ranges,
                 RawScanOptions options, RawDone<std::vector<KeyValue>> done) {
  using Reply = RawReply<std::vector<KeyValue>>;
  if (options.limit > limits_.max_scan_limit) {
    return Refuse(header,
                  Status(Code::kInvalidArgument,
                         "a scan of " + std::to_string(options.limit) + " pairs, the limit is " +
                             std::to_string(limits_.max_scan_limit) + " (option max-scan-limit)"),
                  std::move(done));
  }
  // A reversed range holds nothing. Scans say so by their answer: clients look for no error in it.
  std::erase_if(ranges,
                [&](const RawRange& range) { return !CheckRange(range, options.reverse).ok(); });
  const Way way{.reverse = options.reverse, .is_encoded = IsEncoded(), .now_seconds = NowSeconds()};
  Read<std::vector<KeyValue>>(header, std::move(done),
                              [walk = RangeWalk(Stored(std::move(ranges)), options.limit, way),
                               key_only = options.key_only, pairs = std::vector<KeyValue>()](
                                  const store::ReadView& view) mutable -> std::optional<Reply> {
                                std::optional<RawReply<Done>> ending =
                                    walk.Go(view, [&](std::string key, std::string_view value) {
                                      if (key_only) value = {};
                                      view.turn->Keep(kPairBytes + key.size() + value.size());
                                      pairs.push_back({std::move(key), std::string(value)});
                                    });
                                if (!ending) {
                                  if (view.turn->is_first()) pairs.clear();
                                  return std::nullopt;
                                }
                                if (auto error = ErrorOf<std::vector<KeyValue>>(*std::move(ending)))
                                  return error;
                                return std::move(pairs);
                              });
}

void RawKv::GetTtl(const store::RequestHeader& header, std::string key, RawDone<RawTtl> done) {
  using Reply = RawReply<RawTtl>;
  if (Status status = CheckKey(key); !status.ok()) {
    return Refuse(header, std::move(status), std::move(done));
  }
  Read<RawTtl>(header, std::move(done),
               [key = Stored(std::move(key)),
                now = clock_.WallMillis()](const store::ReadView& view) -> Reply {
                 if (auto error = NotInRegion(view.region, key)) return std::move(*error);
                 std::string stored;
                 Result<std::optional<RawValue>> found = Find(view, key, now / 1000, &stored);
                 if (!found.ok()) return found.status();
                 if (!found.value()) return RawTtl{};
                 const std::uint64_t expires_at = found.value()->expires_at;
                 return RawTtl{.found = true,
                               .seconds = expires_at == 0 ? 0 : SecondsUntil(expires_at, now)};
               });
}

void RawKv::CompareAndSwap(const store::RequestHeader& header, RawCompareAndSwap request,
                           RawDone<store::CommandResult> done) {
  Status status =
      request.delete_key ? CheckKey(request.key) : CheckValue(request.key, request.value);
  if (!status.ok()) return Refuse(header, std::move(status), std::move(done));
  store::Command command{.epoch = {}, .now_seconds = NowSeconds(), .mutations = {}};
  command.mutations.push_back(
      {.kind = store::Mutation::Kind::kCompareAndSwap,
       .family = kFamily,
       .key = Stored(std::move(request.key)),
       .value = EncodeRawValue(request.value, ExpiryOf(request.ttl_seconds)),
       .expected = std::move(request.expected),
       .swap_deletes = request.delete_key});
  Propose(header, std::move(command),
          [done = std::move(done)](store::WriteOutcome outcome) mutable {
            if (auto* error = std::get_if<store::RegionError>(&outcome))
              return done(std::move(*error));
            done(std::get<store::CommandResult>(std::move(outcome)));
          });
}

void RawKv::Checksum(const store::RequestHeader& header, std::vector<RawRange> ranges,
                     RawDone<RawChecksum> done) {
  using Reply = RawReply<RawChecksum>;
  for (const RawRange& range : ranges) {
    if (Status status = CheckRange(range, false); !status.ok()) {
      return Refuse(header, std::move(status), std::move(done));
    }
  }
  const Way way{.is_encoded = IsEncoded(), .now_seconds = NowSeconds()};
  Read<RawChecksum>(
      header, std::move(done),
      [walk = RangeWalk(Stored(std::move(ranges)), UINT64_MAX, way),
       sum = RawChecksum()](const store::ReadView& view) mutable -> std::optional<Reply> {
        std::optional<RawReply<Done>> ending =
            walk.Go(view, [&](const std::string& key, std::string_view value) {
              sum.crc64_xor ^= codec::Crc64(value, codec::Crc64(key));
              ++sum.pairs;
              sum.bytes += key.size() + value.size();
            });
        if (!ending) {
          if (view.turn->is_first()) sum = {};
          return std::nullopt;
        }
        if (auto error = ErrorOf<RawChecksum>(*std::move(ending))) return error;
        return sum;
      });
}

}  // namespace rutile::kv

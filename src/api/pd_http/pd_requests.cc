#include "api/pd_http/pd_requests.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <nlohmann/json.hpp>

#include "api/pd_http/pd_body.h"
#include "api/pd_http/route_advice.h"
#include "base/hex.h"
#include "base/text.h"
#include "crypto/digest.h"
#include "placement/keyspace/keyspace.h"
#include "schedule/plan/temporary_limits.h"

namespace rutile::rpc {
namespace {

// Go encodes a byte slice in base64, or as null if it is nil.
Result<std::string> Base64Member(const BodyJson& object, const char* name) {
  if (MemberOf(object, name).is_null()) return std::string();
  RUTILE_ASSIGN_OR_RETURN(const std::string digits, StringMember(object, name));
  std::optional<std::string> key = crypto::FromBase64(digits);
  if (!key) return MalformedBody(std::string("'") + name + "' is not valid base64");
  return *std::move(key);
}

// Reads an optional array whose elements all have the JSON type of T.
template <class T>
Status ReadSetMember(const BodyJson& object, const char* name, std::set<T>* out) {
  const BodyJson& list = MemberOf(object, name);
  const BodyJson::value_t type = BodyJson(T()).type();
  const auto has_type = [type](const BodyJson& element) { return element.type() == type; };
  if (!IsList(list) || !std::all_of(list.begin(), list.end(), has_type)) {
    return MalformedBody(
        fmt::format("'{}' must be an array of {}s", name, BodyJson(type).type_name()));
  }
  for (const BodyJson& element : list) out->insert(element.get<T>());
  return {};
}

// Reads an optional time in milliseconds. A time before the Unix epoch counts as the epoch.
Status ReadTimeMember(const BodyJson& object, const char* name, std::uint64_t* out) {
  const BodyJson& time = MemberOf(object, name);
  if (time.is_null()) return {};
  if (!time.is_number_integer()) return MalformedBody(fmt::format("'{}' must be an integer", name));
  *out = time.is_number_unsigned() ? time.get<std::uint64_t>() : 0;
  return {};
}

// Returns for how many milliseconds the labels pause scheduling.
Result<std::uint64_t> ReadPauseLabels(const BodyJson& labels) {
  std::uint64_t longest = 0;
  for (const BodyJson& label : labels) {
    if (MemberOf(label, "key") != "schedule" || MemberOf(label, "value") != "deny" ||
        MemberOf(label, "ttl").is_null()) {
      return Status(Code::kUnimplemented,
                    "only a rule whose one label is schedule=deny can expire; omit 'ttl'");
    }
    if (!MemberOf(label, "start_at").is_null()) {
      return Status(Code::kUnimplemented, "'start_at' is not supported: a TTL counts from now");
    }
    RUTILE_ASSIGN_OR_RETURN(const std::string ttl, StringMember(label, "ttl"));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t millis, ParseTtlMillis(ttl));
    longest = std::max(longest, millis);
  }
  return longest;
}

Result<std::vector<KeyRange>> ReadLabelRanges(const BodyJson& rule) {
  const BodyJson& data = MemberOf(rule, "data");
  if (MemberOf(rule, "rule_type") != "key-range" || !data.is_array() || data.empty()) {
    return MalformedBody("'rule_type' must be key-range, and 'data' must list key ranges");
  }
  std::vector<KeyRange> ranges;
  for (const BodyJson& entry : data) {
    KeyRange& range = ranges.emplace_back();
    RUTILE_ASSIGN_OR_RETURN(range.lower, HexMember(entry, "start_key"));
    RUTILE_ASSIGN_OR_RETURN(range.upper, HexMember(entry, "end_key"));
    if (range.empty()) return MalformedBody("'end_key' must be greater than 'start_key'");
  }
  return ranges;
}

Status ReadLabelRule(const BodyJson& json, std::uint64_t now_ms, LabelRulePatch* patch) {
  RUTILE_ASSIGN_OR_RETURN(const std::string id, IdMember(json, "id"));
  placement::LabelRule rule{.id = id};
  RUTILE_ASSIGN_OR_RETURN(rule.index, IntegerMember(json, "index"));
  RUTILE_ASSIGN_OR_RETURN(rule.ranges, ReadLabelRanges(json));
  const BodyJson& labels = MemberOf(json, "labels");
  if (!labels.is_array() || labels.empty()) return MalformedBody("the rule has no labels");
  bool expires = false;
  for (const BodyJson& label : labels) {
    auto& [key, value] = rule.labels.emplace_back();
    RUTILE_ASSIGN_OR_RETURN(key, StringMember(label, "key"));
    RUTILE_ASSIGN_OR_RETURN(value, StringMember(label, "value"));
    RUTILE_ASSIGN_OR_RETURN(const std::string ttl, OptionalStringMember(label, "ttl"));
    expires |= !ttl.empty();
  }
  patch->sets.erase(id);
  patch->isolations.erase(id);
  patch->attributes.erase(id);
  if (expires) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t ttl, ReadPauseLabels(labels));
    patch->sets[id] = {
        .ranges = std::move(rule.ranges), .expires_at_ms = now_ms + ttl, .index = rule.index};
  } else if (rule.labels == decltype(rule.labels){{"data-type", "meta"}}) {
    patch->isolations[id] = {.ranges = std::move(rule.ranges), .index = rule.index};
  } else {
    patch->attributes[id] = std::move(rule);
  }
  return {};
}

Status CheckAffinityGroupId(std::string_view id) {
  constexpr std::size_t kMaxIdBytes = 64;
  constexpr std::string_view kAllowed =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  if (!id.empty() && id.size() <= kMaxIdBytes &&
      id.find_first_not_of(kAllowed) == std::string_view::npos) {
    return {};
  }
  return MalformedBody(
      fmt::format("an affinity group id must be 1 to {} letters, digits, '-' or '_'", kMaxIdBytes));
}

Result<KeyRange> ReadAffinityRange(const BodyJson& ranges) {
  if (!ranges.is_array() || ranges.empty() || !ranges.front().is_object()) {
    return MalformedBody("'ranges' must list a key range");
  }
  if (ranges.size() > 1) {
    return Status(Code::kUnimplemented, "an affinity group can have only one key range");
  }
  KeyRange range;
  RUTILE_ASSIGN_OR_RETURN(range.lower, Base64Member(ranges.front(), "start_key"));
  RUTILE_ASSIGN_OR_RETURN(range.upper, Base64Member(ranges.front(), "end_key"));
  if (range.empty()) return MalformedBody("'end_key' must be greater than 'start_key'");
  return range;
}

// The members of an operator's request. Those that it does not have are null.
struct OperatorFormat {
  std::string_view name;
  OperatorRequest::Kind kind;
  const char* region;
  const char* from;
  const char* to;
  const char* merge_into;
};

using OperatorType = OperatorRequest::Kind;
constexpr OperatorFormat kOperatorFormats[] = {
    {"transfer-leader", OperatorType::kTransferLeader, "region_id", nullptr, "to_store_id",
     nullptr},
    {"transfer-peer", OperatorType::kTransferPeer, "region_id", "from_store_id", "to_store_id",
     nullptr},
    {"add-peer", OperatorType::kAddPeer, "region_id", nullptr, "store_id", nullptr},
    {"add-learner", OperatorType::kAddLearner, "region_id", nullptr, "store_id", nullptr},
    {"remove-peer", OperatorType::kRemovePeer, "region_id", "store_id", nullptr, nullptr},
    {"split-region", OperatorType::kSplit, "region_id", nullptr, nullptr, nullptr},
    {"merge-region", OperatorType::kMerge, "source_region_id", nullptr, nullptr,
     "target_region_id"},
    {"scatter-region", OperatorType::kScatter, "region_id", nullptr, nullptr, nullptr},
};

// Does nothing if `name` is null.
template <class Id>
Status ReadNumericId(const BodyJson& object, const char* name, Id* out) {
  if (name == nullptr) return {};
  const BodyJson& id = MemberOf(object, name);
  if (!id.is_number_unsigned() || id == 0) {
    return MalformedBody(fmt::format("'{}' must be a positive integer", name));
  }
  *out = Id(id.get<std::uint64_t>());
  return {};
}

Status ReadSplitKey(const BodyJson& object, std::optional<std::string>* out) {
  const BodyJson& policy = MemberOf(object, "policy");
  const BodyJson& keys = MemberOf(object, "keys");
  if ((policy == "scan" || policy == "approximate") && keys.empty()) return {};
  if (policy == "usekey" && keys.is_array() && keys.size() == 1 && keys.front().is_string()) {
    *out = FromHex(keys.front().get<std::string>());
  }
  if (*out) return {};
  return MalformedBody(
      "'policy' must be scan or approximate without keys, or usekey with one key in hex");
}

}  // namespace

std::optional<std::uint64_t> ParseGoMillis(std::string_view text) {
  constexpr std::array<std::pair<std::string_view, double>, 7> kUnits = {{{"ns", 1e-6},
                                                                          {"us", 1e-3},
                                                                          {"\xC2\xB5s", 1e-3},
                                                                          {"ms", 1},
                                                                          {"s", 1e3},
                                                                          {"m", 6e4},
                                                                          {"h", 36e5}}};
  constexpr double kMaxMillis = 9.2e12;  // Go counts nanoseconds in 63 bits.
  constexpr std::string_view kDigits = "0123456789.";
  if (text.empty()) return std::nullopt;
  if (text == "0") return 0;
  double total = 0;
  while (!text.empty()) {
    const std::string_view digits = text.substr(0, text.find_first_not_of(kDigits));
    text.remove_prefix(digits.size());
    const std::string_view name = text.substr(0, text.find_first_of(kDigits));
    text.remove_prefix(name.size());
    double number = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
    const auto* unit = std::ranges::find(kUnits, name, &std::pair<std::string_view, double>::first);
    if (error != std::errc() || end != digits.data() + digits.size() || unit == kUnits.end()) {
      return std::nullopt;
    }
    total += number * unit->second;
  }
  if (total > kMaxMillis) return std::nullopt;
  return static_cast<std::uint64_t>(std::ceil(total));
}

Result<std::uint64_t> ParseTtlMillis(std::string_view text) {
  constexpr std::uint64_t kYearMillis = std::uint64_t{365} * 24 * 3'600'000;
  const std::uint64_t millis = ParseGoMillis(text).value_or(0);
  if (millis > 0 && millis <= kYearMillis) return millis;
  return MalformedBody("'ttl' must be a positive duration of at most a year, such as 5m0s");
}

Result<LabelRulePatch> ParseLabelRule(std::string_view body, std::uint64_t now_ms) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson rule, ParseBody(body, BodyType::kObject));
  LabelRulePatch patch;
  RUTILE_RETURN_IF_ERROR(ReadLabelRule(rule, now_ms, &patch));
  return patch;
}

Result<LabelRulePatch> ParseLabelRulePatch(std::string_view body, std::uint64_t now_ms) {
  RUTILE_ASSIGN_OR_RETURN(const auto json, ItemizedBody::Parse(body, BodyType::kObject, 2));
  LabelRulePatch patch;
  RUTILE_ASSIGN_OR_RETURN(patch.deletes, ReadStrings(MemberOf(*json.root, "deletes"), "'deletes'"));
  const BodyJson& sets = MemberOf(*json.root, "sets");
  if (!IsList(sets)) return MalformedBody("'sets' must be an array of rules");
  for (const BodyJson& item : sets) {
    RUTILE_ASSIGN_OR_RETURN(const BodyJson rule, json.Item(item));
    RUTILE_RETURN_IF_ERROR(ReadLabelRule(rule, now_ms, &patch));
  }
  return patch;
}

Result<std::vector<std::string>> ParseRuleIds(std::string_view body) {
  if (body.empty()) return std::vector<std::string>();
  RUTILE_ASSIGN_OR_RETURN(const auto json, ItemizedBody::Parse(body, BodyType::kArray, 1));
  return ReadStrings(*json.root, "ids");
}

Result<schedule::AffinityGroups> ParseAffinityGroups(std::string_view body,
                                                     std::uint64_t now_seconds) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  const BodyJson& inputs = MemberOf(json, "affinity_groups");
  if (!inputs.is_object() || inputs.empty()) {
    return MalformedBody("'affinity_groups' must map at least one id to its ranges");
  }
  schedule::AffinityGroups groups;
  for (auto input = inputs.begin(); input != inputs.end(); ++input) {
    RUTILE_RETURN_IF_ERROR(CheckAffinityGroupId(input.key()));
    RUTILE_ASSIGN_OR_RETURN(KeyRange range, ReadAffinityRange(MemberOf(*input, "ranges")));
    groups[input.key()] = {.range = std::move(range), .created_at_seconds = now_seconds};
  }
  return groups;
}

Result<AffinityGroupDeletion> ParseAffinityGroupDeletion(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  AffinityGroupDeletion deletion;
  RUTILE_ASSIGN_OR_RETURN(deletion.ids, ReadStrings(MemberOf(json, "ids"), "ids"));
  RUTILE_ASSIGN_OR_RETURN(deletion.is_forced, BoolMember(json, "force"));
  if (deletion.ids.empty()) return MalformedBody("'ids' must list at least one affinity group");
  return deletion;
}

Result<LimitValues> ParseTemporaryConfig(std::string_view body, bool is_removal) {
  using schedule::TemporaryLimits;
  constexpr std::string_view kPrefix = "schedule.";
  constexpr std::array kItems = {TemporaryLimits::kMergeLimit, TemporaryLimits::kMergeSize,
                                 TemporaryLimits::kLeaderLimit, TemporaryLimits::kRegionLimit};
  RUTILE_ASSIGN_OR_RETURN(const BodyJson config, ParseBody(body, BodyType::kObject));
  LimitValues values;
  for (auto item = config.begin(); item != config.end(); ++item) {
    const std::string name =
        item.key().substr(item.key().starts_with(kPrefix) ? kPrefix.size() : 0);
    const bool is_known = std::ranges::count(kItems, name) > 0;
    if (is_known && (is_removal || *item == 0)) {
      values[name] = 0;
    } else if (is_known) {
      RUTILE_ASSIGN_OR_RETURN(values[name], UnsignedMember(config, item.key().c_str()));
    } else {
      return Status(Code::kUnimplemented,
                    fmt::format("'{:.100}' cannot have a TTL; only merge-schedule-limit, "
                                "max-merge-region-size, leader-schedule-limit and "
                                "region-schedule-limit can",
                                name));
    }
  }
  return values;
}

Result<std::uint64_t> ParseSchedulerDelay(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  const BodyJson& delay = MemberOf(json, "delay");
  if (delay.is_number_unsigned()) return delay.get<std::uint64_t>();
  return MalformedBody("'delay' must be the seconds to pause for, or 0 to resume");
}

Result<TimestampReset> ParseTimestampReset(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  RUTILE_ASSIGN_OR_RETURN(const std::string digits, StringMember(json, "tso"));
  const auto timestamp = ParseInteger<std::uint64_t>(digits);
  if (!timestamp) return MalformedBody("'tso' must be a timestamp in decimal");
  TimestampReset reset{.timestamp = *timestamp};
  RUTILE_ASSIGN_OR_RETURN(reset.is_forced, BoolMember(json, "force-use-larger"));
  return reset;
}

Result<StoreId> ParseEvictLeaderScheduler(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  // The name is optional in the scheduler's own route.
  const BodyJson& name = MemberOf(json, "name");
  if (name.is_null() ? !json.contains("store_id") : name != "evict-leader-scheduler") {
    return Status(Code::kUnimplemented, kSchedulerAdvice);
  }
  if (!MemberOf(json, "ranges").empty()) {
    return Status(Code::kUnimplemented, "leaders are evicted from whole stores; omit 'ranges'");
  }
  const BodyJson& store = MemberOf(json, "store_id");
  if (!store.is_number_unsigned()) return MalformedBody("'store_id' must be a store's id");
  return StoreId(store.get<std::uint64_t>());
}

Result<OperatorRequest> ParseOperator(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  RUTILE_ASSIGN_OR_RETURN(const std::string name, IdMember(json, "name"));
  const auto* format = std::ranges::find(kOperatorFormats, name, &OperatorFormat::name);
  if (format == std::end(kOperatorFormats)) {
    return Status(
        Code::kUnimplemented,
        "Rutile has no operator '" + name +
            "'; move one replica at a time with transfer-peer or `rutile region move-peer`");
  }
  OperatorRequest request{.kind = format->kind};
  RUTILE_RETURN_IF_ERROR(ReadNumericId(json, format->region, &request.region));
  RUTILE_RETURN_IF_ERROR(ReadNumericId(json, format->from, &request.from));
  RUTILE_RETURN_IF_ERROR(ReadNumericId(json, format->to, &request.to));
  RUTILE_RETURN_IF_ERROR(ReadNumericId(json, format->merge_into, &request.merge_into));
  if (request.kind == OperatorType::kSplit) {
    RUTILE_RETURN_IF_ERROR(ReadSplitKey(json, &request.split_key));
  }
  return request;
}

Result<ScatterRequest> ParseScatter(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  ScatterRequest request;
  if (MemberOf(json, "start_key").is_string() && MemberOf(json, "end_key").is_string()) {
    RUTILE_ASSIGN_OR_RETURN(std::string start, HexMember(json, "start_key"));
    RUTILE_ASSIGN_OR_RETURN(std::string end, HexMember(json, "end_key"));
    if (!end.empty() && start >= end) return MalformedBody("'start_key' must be below 'end_key'");
    request.range.emplace(std::move(start), std::move(end));
    return request;
  }
  std::set<std::uint64_t> ids;
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "regions_id", &ids));
  if (ids.empty()) {
    return MalformedBody("name the regions with 'regions_id', or with 'start_key' and 'end_key'");
  }
  request.ids.reserve(ids.size());
  for (const std::uint64_t id : ids) request.ids.emplace_back(id);
  return request;
}

Result<NewKeyspace> ParseNewKeyspace(std::string_view body) {
  // Every node keeps all keyspaces in memory, and never removes one.
  constexpr std::size_t kMaxBytes = std::size_t{16} << 10;
  if (body.size() > kMaxBytes) {
    return MalformedBody(
        fmt::format("a keyspace's name and config must not exceed {} bytes", kMaxBytes));
  }
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  NewKeyspace keyspace;
  RUTILE_ASSIGN_OR_RETURN(keyspace.name, StringMember(json, "name"));
  RUTILE_RETURN_IF_ERROR(placement::CheckKeyspaceName(keyspace.name));
  const BodyJson& config = MemberOf(json, "config");
  if (!config.is_null() && !config.is_object()) return MalformedBody("'config' must be an object");
  for (auto item = config.begin(); item != config.end(); ++item) {
    if (!item->is_string()) return MalformedBody("the values of 'config' must be strings");
    keyspace.config[item.key()] = item->get<std::string>();
  }
  const BodyJson& gc = MemberOf(config, "gc_management_type");
  if (!gc.is_null() && gc != "unified" && gc != "keyspace_level") {
    return MalformedBody("gc_management_type must be unified or keyspace_level");
  }
  return keyspace;
}

Result<HotHistoryFilter> ParseHotHistoryFilter(std::string_view body) {
  HotHistoryFilter filter;
  if (body.empty()) return filter;
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  RUTILE_RETURN_IF_ERROR(ReadTimeMember(json, "start_time", &filter.start_ms));
  RUTILE_RETURN_IF_ERROR(ReadTimeMember(json, "end_time", &filter.end_ms));
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "region_ids", &filter.regions));
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "store_ids", &filter.stores));
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "peer_ids", &filter.peers));
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "is_leaders", &filter.is_leader));
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "is_learners", &filter.is_learner));
  RUTILE_RETURN_IF_ERROR(ReadSetMember(json, "hot_region_type", &filter.types));
  return filter;
}

}  // namespace rutile::rpc

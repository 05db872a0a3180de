#include "placement/pd_settings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>

#include "base/text.h"
#include "codec/fields.h"
#include "placement/rules/rule_set.h"

namespace rutile::placement {
namespace {

constexpr std::uint8_t kPdSettingsFormat = 1;

}  // namespace

void Fields(auto& io, codec::Is<StoreLimit> auto& limit) {
  io(codec::Fixed(limit.add_peer), codec::Fixed(limit.remove_peer));
}
void Fields(auto& io, codec::Is<PdSettings::Store> auto& store) {
  io(codec::Fixed(store.leader_weight), codec::Fixed(store.region_weight), store.limit,
     store.is_unlisted);
}
void Fields(auto& io, codec::Is<PdSettings> auto& pd) {
  io(pd.schedule, pd.has_strict_labels, pd.allows_rules, pd.default_limit, pd.stores);
}

PdSettings PdSettings::Of(const Settings& settings) {
  const auto found = settings.values.find(kSettingName);
  PdSettings pd;
  if (found == settings.values.end() || !codec::DecodeTagged(found->second, kPdSettingsFormat, pd))
    return {};
  return pd;
}

std::string PdSettings::Encode() const { return codec::EncodeTagged(kPdSettingsFormat, *this); }

PdSettings::Store PdSettings::StoreOf(StoreId store) const {
  const auto found = stores.find(store);
  return found == stores.end() ? Store() : found->second;
}

StoreLimit PdSettings::LimitOf(StoreId store, StoreState state) const {
  StoreLimit limit = StoreOf(store).limit;
  if (limit.add_peer == 0) limit.add_peer = default_limit.add_peer;
  if (limit.remove_peer == 0 && state != StoreState::kDecommissioning)
    limit.remove_peer = default_limit.remove_peer;
  for (double* rate : {&limit.add_peer, &limit.remove_peer}) {
    if (*rate == 0) *rate = StoreLimit::kUnlimited;
  }
  return limit;
}

std::vector<StoreStatus> ListedStores(const State& state, std::vector<StoreStatus> stores) {
  const PdSettings pd = PdSettings::Of(*state.settings);
  std::erase_if(stores, [&pd](const auto& store) { return pd.StoreOf(store.info.id).is_unlisted; });
  return stores;
}

Status CheckStrictLabels(const State& state, const Labels& labels) {
  if (!PdSettings::Of(*state.settings).has_strict_labels) return {};
  const Rule* stored = RuleSet::Of(state).FindDefaultRule();
  const Rule rule = stored != nullptr ? *stored : DefaultRule();
  std::set<std::string> wanted, given;
  for (const std::string& key : rule.replicas.location_labels) wanted.insert(AsciiLower(key));
  for (const auto& [key, value] : labels) {
    if (key != "engine") given.insert(key);
  }
  if (given == wanted) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("strictly-match-label is on, so a node needs exactly the labels [{}], "
                            "not [{}]; change its labels or location-labels",
                            fmt::join(wanted, ","), fmt::join(given, ",")));
}

}  // namespace rutile::placement

#include "api/cdc/registration_table.h"

#include <utility>

#include "base/check.h"
#include "codec/boundaries.h"

namespace rutile::rpc::cdc {

feed::RegistrationId RegistrationTable::Add(Entry entry) {
  feed::RegistrationId id{.request = generation_,
                          .region = codec::ResolveRegionAlias(entry.client_id.region.value())};
  if (entries_.contains(id)) id.request = ++generation_;
  const bool is_new = internal_ids_.emplace(entry.client_id, id).second;
  RUTILE_CHECK(is_new);
  entries_.emplace(id, std::move(entry));
  return id;
}

const RegistrationTable::Entry* RegistrationTable::Find(feed::RegistrationId internal_id) const {
  const auto found = entries_.find(internal_id);
  return found == entries_.end() ? nullptr : &found->second;
}

std::vector<feed::RegistrationId> RegistrationTable::Select(feed::RegistrationId client_id) const {
  std::vector<feed::RegistrationId> ids;
  for (auto it = internal_ids_.lower_bound(client_id); it != internal_ids_.end(); ++it) {
    const bool matches = client_id.region == RegionId() ? it->first.request == client_id.request
                                                        : it->first == client_id;
    if (!matches) break;
    ids.push_back(it->second);
  }
  return ids;
}

void RegistrationTable::Remove(feed::RegistrationId internal_id) {
  const auto found = entries_.find(internal_id);
  RUTILE_CHECK(found != entries_.end());
  internal_ids_.erase(found->second.client_id);
  entries_.erase(found);
}

void RegistrationTable::Abandon(feed::RegistrationId internal_id) {
  Remove(internal_id);
  if (internal_id.request == generation_) ++generation_;
}

void RegistrationTable::Clear() {
  entries_.clear();
  internal_ids_.clear();
  ++generation_;
}

}  // namespace rutile::rpc::cdc

#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/key_range.h"
#include "base/quota.h"
#include "feed/events.h"

namespace rutile::rpc::cdc {

// The active registrations of one stream.
//
// Events of a registration may still be queued in feed::Feeds after the stream has ended it, and
// the client may use its id again at once. So Feeds knows each registration by an internal id that
// is not reused after such an end. A late event then finds no entry, and cannot be mistaken for one
// of the successor. Most internal ids share their request number, so that Feeds can report their
// resolved timestamps together.
//
// Not thread-safe.
class RegistrationTable {
 public:
  struct Entry {
    feed::RegistrationId client_id = {};
    KeyRange keys = {};        // The keys that it covers, in the form that clients send.
    bool is_extended = false;  // The request had Rutile's extension.
    QuotaCharge charge = {};
  };

  // Returns the internal id. REQUIRES: !Contains(entry.client_id).
  feed::RegistrationId Add(Entry entry);
  bool Contains(feed::RegistrationId client_id) const { return internal_ids_.contains(client_id); }
  // Returns null if the registration has ended.
  const Entry* Find(feed::RegistrationId internal_id) const;
  // Returns the internal id for `client_id`, or those of all its regions if the region is zero.
  std::vector<feed::RegistrationId> Select(feed::RegistrationId client_id) const;
  // Removes a registration whose last event has arrived. REQUIRES: it is active.
  void Remove(feed::RegistrationId internal_id);
  // Removes a registration for which events may still arrive. REQUIRES: it is active.
  void Abandon(feed::RegistrationId internal_id);
  void Clear();

  // The keys of the map are the internal ids.
  const std::map<feed::RegistrationId, Entry>& entries() const { return entries_; }

 private:
  std::map<feed::RegistrationId, Entry> entries_;
  std::map<feed::RegistrationId, feed::RegistrationId> internal_ids_;  // By the client's id.
  // The request number of new internal ids. Invariant: no id with this number was abandoned.
  std::uint64_t generation_ = 1;
};

}  // namespace rutile::rpc::cdc

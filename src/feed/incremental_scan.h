#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "feed/context.h"

namespace rutile::feed {

// Reads what a registration gets from the snapshot at which it starts: the initial state of raw
// keys if it asks for that, and then the commits above its checkpoint. Between pages it holds only
// the snapshot and a few keys.
class IncrementalScan {
 public:
  // What one step may still read. A page always makes progress.
  struct Budget {
    std::size_t records = 0;
    std::size_t bytes = 0;

    bool is_spent() const { return records == 0 || bytes == 0; }
    void Spend(std::size_t used_records, std::size_t used_bytes) {
      records -= std::min(records, used_records);
      bytes -= std::min(bytes, used_bytes);
    }
  };

  // `request` outlives the object.
  IncrementalScan(const Context& context, const Request& request,
                  std::shared_ptr<const engine::Snapshot> snapshot);

  // Returns the next rows. REQUIRES: the scan is not done, and the budget is not spent.
  Result<std::vector<Row>> ReadPage(Budget& budget);
  bool is_done() const { return !next_initial_ && !next_version_ && found_.empty(); }

 private:
  Status ReadInitialState(const std::string& from, Budget& budget, std::vector<Row>* rows);
  Status ReadVersions(Budget& budget, std::vector<Row>* rows);
  // Fills `found_` from the iterator's position on, and begins to load those rows.
  Status FindVersions(engine::Iterator& iterator, Budget& budget);
  engine::Bounds VersionBounds() const;

  const Context& context_;
  const Request& request_;
  const std::shared_ptr<const engine::Snapshot> snapshot_;
  // These say where the two phases continue, and are unset once they are complete.
  std::optional<std::string> next_initial_;  // A raw key in stored form.
  std::optional<std::string> next_version_;  // An engine key.
  // The versions before `next_version_` whose rows have not been read, the first at the back.
  std::vector<std::string> found_;
};

}  // namespace rutile::feed

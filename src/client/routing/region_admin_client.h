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

// Splits regions and transfers their leadership, on whichever stores lead them. The handlers of
// placement's RPCs use it. Thread-safe; split callbacks run on the executor.
class RegionAdminClient : public RegionRequestSender {
 public:
  using RegionRequestSender::executor;
  using RegionRequestSender::RegionRequestSender;

  // Regions by where they begin.
  using RegionsByStartKey = std::map<std::string, RegionId>;
  // Splits regions so that one starts at each of `split_keys`, which are region keys (see
  // KeyCodec). `done` receives the regions that start at those keys, and the last error if some
  // keys failed.
  using SplitDone = UniqueFunction<void(const RegionsByStartKey&, const Status&)>;
  void SplitAt(std::vector<std::string> split_keys, SplitDone done);
  // Asks the leader of a region to transfer leadership to peer `to`. OK means only that the leader
  // accepted the request.
  void TransferLeadership(const std::string& leader_address, RegionId region, PeerId to,
                          std::function<void(Status)> done);

 private:
  struct SplitJob;
  std::shared_ptr<RegionAdminClient> Self() {
    return std::static_pointer_cast<RegionAdminClient>(shared_from_this());
  }
  void SplitNextRegion(const std::shared_ptr<SplitJob>& job);
};

}  // namespace rutile::client

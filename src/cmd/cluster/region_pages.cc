#include "cmd/cluster/region_pages.h"

namespace rutile::cmd {

Result<ListRegionsResponse> RegionPages::Fetch(const ListRegionsRequest& request) {
  Status last(Code::kInvalidArgument, "--endpoint: no address given");
  for (; !endpoints_.empty(); endpoints_.erase(endpoints_.begin())) {
    const std::string& address = endpoints_.front();
    const Result<std::string> bytes =
        session_.Call(address, "/rutile.Node/ListRegions", request.SerializeAsString(), timeout_);
    ListRegionsResponse response;
    if (bytes.ok() && response.ParseFromString(bytes.value())) return response;
    last = bytes.ok() ? Status(Code::kInternal, address + ": cannot parse the list of regions")
                      : bytes.status();
    if (last.code() == Code::kUnimplemented) {
      last = Status(Code::kFailedPrecondition,
                    address +
                        " runs an older version that cannot list regions; use the endpoint "
                        "of an upgraded node, or `rutile status --all`");
    }
  }
  return last;
}

Status RegionPages::Scan(const KeyRange& range,
                         const std::function<Result<bool>(const ListRegionsResponse&)>& on_page) {
  ListRegionsRequest request;
  request.set_start_key(range.lower);
  request.set_end_key(range.upper);
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const ListRegionsResponse page, Fetch(request));
    RUTILE_ASSIGN_OR_RETURN(const bool wants_more, on_page(page));
    if (!wants_more || page.regions().empty()) return {};
    const std::string& end = page.regions().rbegin()->end_key();
    if (end.empty() || !range.Contains(end)) return {};
    request.set_start_key(end);
  }
}

}  // namespace rutile::cmd

#include "sim/report/page.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "base/json.h"
#include "sim/report/markup.h"

namespace rutile::sim {
namespace {

using Json = nlohmann::ordered_json;

Json NodeOrNone(std::size_t node) { return node == kNoNode ? Json(-1) : Json(node); }

// Encodes a replica as an array instead of an object, because a page holds tens of thousands. The
// order of the elements must match `replicaFields` in run.js.
Json ReplicaAsJson(const TimelineReplica& replica) {
  if (!replica.is_up) return Json::array();
  Json runs = Json::array();
  for (const raft::TermRun& run : replica.runs) {
    runs.push_back(run.start.value());
    runs.push_back(run.term.value());
  }
  return {static_cast<int>(replica.role), replica.term.value(),
          NodeOrNone(replica.vote),       NodeOrNone(replica.leader),
          replica.base.index.value(),     replica.base.term.value(),
          replica.applied.value(),        replica.applying.value(),
          replica.committed.value(),      replica.durable.value(),
          replica.submitted.value(),      replica.last.value(),
          replica.first_resident.value(), std::move(runs)};
}

// Numbers the distinct replica states, so that the page stores each only once. Many steps leave a
// replica unchanged.
class StateTable {
 public:
  int Intern(const TimelineReplica& replica) {
    Json json = ReplicaAsJson(replica);
    const auto [found, is_new] = numbers_.try_emplace(DumpJson(json), numbers_.size());
    if (is_new) all_.push_back(std::move(json));
    return static_cast<int>(found->second);
  }
  Json Take() { return std::move(all_); }

 private:
  std::map<std::string, std::size_t> numbers_;
  Json all_ = Json::array();
};

std::string_view ToString(TimelineStep::Kind kind) {
  switch (kind) {
    case TimelineStep::Kind::kInput: return "input";
    case TimelineStep::Kind::kStart: return "start";
    case TimelineStep::Kind::kDown: return "down";
    case TimelineStep::Kind::kFault: return "fault";
    case TimelineStep::Kind::kNote: return "note";
    case TimelineStep::Kind::kVerdict: return "verdict";
  }
  RUTILE_UNREACHABLE();
}

Json StepsAsJson(const Timeline& timeline, StateTable* states) {
  Json steps = Json::array();
  for (const TimelineStep& step : timeline.steps) {
    steps.push_back({ToMicroseconds(step.at), ToString(step.kind), NodeOrNone(step.node),
                     step.group.value(), step.text, step.after ? states->Intern(*step.after) : -1});
  }
  return steps;
}

Json MessagesAsJson(const Timeline& timeline) {
  Json messages = Json::array();
  for (const TimelineMessage& message : timeline.messages) {
    messages.push_back({message.group.value(), NodeOrNone(message.from), NodeOrNone(message.to),
                        raft::ToString(message.type), message.text, message.sent,
                        message.received ? Json(*message.received) : Json(-1)});
  }
  return messages;
}

Json BandsAsJson(const Timeline& timeline) {
  Json bands = Json::array();
  for (const TimelineBand& band : timeline.bands) {
    bands.push_back({NodeOrNone(band.node), band.is_down ? "down" : "fault", band.text, band.begin,
                     band.end ? *band.end : timeline.steps.size()});
  }
  return bands;
}

// Replaces `placeholder`, which must occur once in `page`, with `text`.
void ReplacePlaceholder(std::string_view placeholder, std::string_view text, std::string* page) {
  const std::size_t at = page->find(placeholder);
  RUTILE_CHECK(at != std::string::npos, std::string(placeholder));
  page->replace(at, placeholder.size(), text);
}

}  // namespace

std::string PageData(const Timeline& timeline, const PageInfo& info) {
  StateTable states;
  Json groups = Json::array();
  for (const RegionId group : timeline.groups) groups.push_back(group.value());
  Json before = Json::array();
  for (const auto& [where, replica] : timeline.before) {
    before.push_back({where.first.value(), where.second, states.Intern(replica)});
  }
  Json data = {{"title", info.title},        {"repeat", info.repeat},
               {"window", info.window},      {"violations", info.violations},
               {"clock", info.has_clock},    {"dropped", timeline.dropped},
               {"nodes", timeline.nodes},    {"groups", std::move(groups)},
               {"before", std::move(before)}};
  data["steps"] = StepsAsJson(timeline, &states);
  data["states"] = states.Take();
  data["messages"] = MessagesAsJson(timeline);
  data["bands"] = BandsAsJson(timeline);
  return DumpJson(data);
}

std::string RenderPage(const Timeline& timeline, const PageInfo& info) {
  std::string data = PageData(timeline, info);
  // Escape '<' so that the data cannot close its <script> element.
  for (std::size_t at = 0; (at = data.find('<', at)) != std::string::npos;) {
    data.replace(at, 1, "\\u003c");
  }
  std::string page = kPageHtml;
  ReplacePlaceholder("<!--title-->", EscapeMarkup("Rutile: " + info.title), &page);
  ReplacePlaceholder("/*style*/", kPageCss, &page);
  ReplacePlaceholder("/*script*/", std::string(kPageRunJs) + kPageLanesJs + kPageJs, &page);
  ReplacePlaceholder("/*data*/", data, &page);
  return page;
}

}  // namespace rutile::sim

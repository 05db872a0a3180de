#include "sim/faults/fault_script.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>

#include "base/check.h"
#include "base/text.h"

namespace rutile::sim {
namespace {

Duration DrawSpan(Random& random, Duration max) {
  const auto micros = static_cast<std::uint64_t>(ToMicroseconds(max));
  return Microseconds(static_cast<std::int64_t>(random.Below(micros + 1)));
}

std::int64_t Draw(Random& random, std::int64_t low, std::int64_t high) {
  return low + static_cast<std::int64_t>(random.Below(static_cast<std::uint64_t>(high - low + 1)));
}

Fault DrawKind(Random& random, const std::vector<FaultScriptOptions::Weighted>& faults) {
  std::uint64_t sum = 0;
  for (const FaultScriptOptions::Weighted& one : faults) sum += one.weight;
  RUTILE_CHECK(sum > 0);
  std::uint64_t left = random.Below(sum);
  for (const FaultScriptOptions::Weighted& one : faults) {
    if (left < one.weight) return one.fault;
    left -= one.weight;
  }
  RUTILE_UNREACHABLE();
}

void DrawCutLinkAndRestart(Random& random, TimedFault* fault) {
  fault->node = TimedFault::kLeader;
  fault->first = Draw(random, 900, 2500);
  fault->second = Draw(random, 0, 300);
  fault->span = Milliseconds(fault->first + 1500);
}

void DrawTransfer(Random& random, std::size_t nodes, TimedFault* fault) {
  // In half of the transfers the old leader stops receiving, at about the time when the other nodes
  // respond to the transfer.
  fault->second = random.OneIn(2) ? 0 : Draw(random, 100, 3000);
  fault->first = Draw(random, 0, static_cast<std::int64_t>(nodes) - 1);
}

void DrawMembershipChange(Random& random, TimedFault* fault) {
  fault->node = TimedFault::kLeader;
  fault->first = Draw(random, 0, 999);
}

// Each power of two from four seconds to seventeen years is equally likely.
void DrawWrongClock(Random& random, TimedFault* fault) {
  const std::int64_t least = std::int64_t{1} << Draw(random, 12, 38);
  fault->first = Draw(random, least, 2 * least);
  if (random.OneIn(2)) fault->first = -fault->first;
  fault->second = Draw(random, 0, 2);
  if (random.OneIn(8)) fault->at = {};
}

void DrawBitRot(Random& random, TimedFault* fault) {
  fault->first = Draw(random, 0, 99);
  fault->second = Draw(random, 0, 999'999'999);
}

// Half of the write stalls are complete.
void DrawLoad(Random& random, TimedFault* fault) {
  if (fault->fault == Fault::kOverload) {
    fault->first = Draw(random, 20, 200);
  } else {
    fault->first = random.OneIn(2) ? 0 : Draw(random, 100, 20'000);
  }
}

// Draws the parameters that are specific to the fault's kind.
void DrawParameters(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                    TimedFault* fault) {
  const auto mask = [&] { return Draw(random, 1, (std::int64_t{1} << nodes) - 1); };
  const std::int64_t some_changes = random.OneIn(2) ? 0 : Draw(random, 1, 30);
  switch (fault->fault) {
    case Fault::kLoss: fault->first = Draw(random, 10'000, 300'000); return;
    case Fault::kDelay:
      fault->first = Draw(random, 1000, 100'000);
      fault->second = Draw(random, 10'000, 1'000'000);
      return;
    case Fault::kDuplicate: fault->first = Draw(random, 10'000, 500'000); return;
    case Fault::kLateDuplicate:
      fault->first = random.OneIn(2) ? Draw(random, 1, 500) : Draw(random, 500, 9000);
      return;
    case Fault::kReorder: fault->first = Draw(random, 1000, 100'000); return;
    case Fault::kPartition:
    case Fault::kBridge:
    case Fault::kClog: fault->first = mask(); return;
    case Fault::kRestart:
      fault->first = mask();
      fault->second = Draw(random, 0, 400);
      return;
    case Fault::kCutLinkAndRestart: return DrawCutLinkAndRestart(random, fault);
    case Fault::kTransfer: return DrawTransfer(random, nodes, fault);
    case Fault::kMembers: return DrawMembershipChange(random, fault);
    case Fault::kOneWay: fault->first = Draw(random, 0, 1); return;
    case Fault::kFlap: fault->first = Draw(random, 5000, 400'000); return;
    case Fault::kSlow:
      fault->first = Draw(random, 0, 9);
      fault->second = Draw(random, 10, 20'000);
      return;
    case Fault::kStop: fault->first = Draw(random, 0, 9); return;
    case Fault::kCrashLoop:
      fault->first = Draw(random, 1, 5);
      fault->second = Draw(random, 1, 30);
      return;
    case Fault::kBlackout:
    case Fault::kPowerCut: fault->first = some_changes; return;
    case Fault::kWallJump: fault->first = Draw(random, -10'000, 10'000); return;
    case Fault::kDrift:
      fault->first = Draw(random, -options.max_drift_ppm, options.max_drift_ppm);
      return;
    case Fault::kFreeze: fault->first = options.freeze_monotonic ? Draw(random, 0, 1) : 0; return;
    case Fault::kSuspend: fault->first = Draw(random, -5000, 5000); return;
    case Fault::kCutLink:
      fault->first = Draw(random, 1, static_cast<std::int64_t>(nodes));
      fault->second = Draw(random, 0, 1);
      return;
    case Fault::kSlowLink:
      fault->first = mask();
      fault->second = std::int64_t{8000} << Draw(random, 0, 6);
      return;
    case Fault::kZoneOutage: fault->first = Draw(random, 0, 2); return;
    case Fault::kWrongClock: return DrawWrongClock(random, fault);
    case Fault::kRelabel: fault->first = Draw(random, 1, 4); return;
    case Fault::kWriteError: fault->first = Draw(random, 1, 3); return;
    case Fault::kBitRot: return DrawBitRot(random, fault);
    case Fault::kRule:
    case Fault::kBadBlock: fault->first = Draw(random, 0, 999); return;
    case Fault::kWriteStall:
    case Fault::kOverload: return DrawLoad(random, fault);
    case Fault::kDiskFull: fault->first = Draw(random, 0, 20'000); return;
    case Fault::kDiskSlow:
      fault->first = Draw(random, 10, 1000);
      fault->second = Draw(random, 0, 3);
      return;
    default: RUTILE_CHECK(KindOf(fault->fault).first.empty(), ToString(fault->fault));
  }
}

// Removes the next word from `*line` and returns it.
std::string_view TakeWord(std::string_view* line) {
  const auto begin = line->find_first_not_of(" \t");
  if (begin == std::string_view::npos) return *line = {};
  line->remove_prefix(begin);
  const std::string_view word = line->substr(0, line->find_first_of(" \t"));
  line->remove_prefix(word.size());
  return word;
}

Status Expected(std::string_view what, std::string_view found) {
  return Status(Code::kInvalidArgument,
                "expected " + std::string(what) + ", found '" + std::string(found) + "'");
}

// Parses seconds with up to six decimals. The result is exact, unlike a floating-point number.
Result<Duration> ParseSeconds(std::string_view text, std::string_view what) {
  const auto dot = text.find('.');
  const auto whole = ParseInteger<std::uint32_t>(text.substr(0, dot));
  std::string decimals(dot == std::string_view::npos ? "0" : text.substr(dot + 1));
  const bool fits = whole && !decimals.empty() && decimals.size() <= 6;
  decimals.resize(6, '0');
  const auto micros = ParseInteger<std::uint32_t>(decimals);
  if (!fits || !micros) return Expected(std::string(what) + " in seconds, as in 1.250000", text);
  return Seconds(*whole) + Microseconds(*micros);
}

Result<std::size_t> ParseNode(std::string_view text, std::size_t nodes) {
  if (text == "leader") return TimedFault::kLeader;
  const auto number =
      text.starts_with("n") ? ParseInteger<std::size_t>(text.substr(1)) : std::nullopt;
  if (number && *number >= 1 && *number <= nodes) return *number - 1;
  return Expected(fmt::format("a node (n1 to n{}, or leader)", nodes), text);
}

std::string FormatSeconds(Duration time) {
  const std::string micros = std::to_string(ToMicroseconds(time) % 1'000'000);
  return fmt::format("{}.{}{}", ToMicroseconds(time) / 1'000'000,
                     std::string(6 - micros.size(), '0'), micros);
}

// Draws the node, span and parameters of a fault whose time and kind are already set.
void DrawDetails(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                 TimedFault* fault) {
  fault->node = random.OneIn(4) ? TimedFault::kLeader : random.Below(nodes);
  // Most faults are shorter than max_span, but one in eight lasts that long.
  fault->span =
      Milliseconds(1) + (random.OneIn(8) ? options.max_span : DrawSpan(random, options.max_span));
  // A disk may hang for a minute.
  if (fault->fault == Fault::kDiskStall && random.OneIn(10)) fault->span = Seconds(60);
  DrawParameters(random, options, nodes, fault);
}

void SortByTime(FaultScript* script) {
  std::stable_sort(script->begin(), script->end(),
                   [](const TimedFault& a, const TimedFault& b) { return a.at < b.at; });
}

}  // namespace

const FaultKind& KindOf(Fault fault) {
  const FaultKind& kind = kFaultKinds[static_cast<std::size_t>(fault)];
  RUTILE_CHECK(kind.fault == fault);
  return kind;
}

const FaultKind* FindFault(std::string_view name) {
  for (const FaultKind& kind : kFaultKinds) {
    if (kind.name == name) return &kind;
  }
  return nullptr;
}

FaultScript DrawFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                       Duration time) {
  FaultScript script;
  if (options.faults.empty()) return script;
  Duration at = DrawSpan(random, 2 * options.mean_interval);
  for (; at < time; at += DrawSpan(random, 2 * options.mean_interval) + Microseconds(1)) {
    TimedFault fault{.at = at, .fault = DrawKind(random, options.faults)};
    DrawDetails(random, options, nodes, &fault);
    if (KindOf(fault.fault).is_permanent) {
      if (options.expendable.empty()) continue;
      fault.node = options.expendable[random.Below(options.expendable.size())];
    }
    script.push_back(fault);
  }
  return script;
}

void AddReconfigurations(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                         Duration time, FaultScript* script) {
  for (std::size_t i = 0; i < options.reconfigurations; ++i) {
    const bool transfer = i == 1 || (i > 1 && random.OneIn(4));
    TimedFault fault{.at = DrawSpan(random, time),
                     .fault = transfer ? Fault::kTransfer : Fault::kMembers,
                     .node = TimedFault::kLeader};
    fault.span = Milliseconds(1) + DrawSpan(random, options.max_span);
    transfer ? DrawTransfer(random, nodes, &fault) : DrawMembershipChange(random, &fault);
    script->push_back(fault);
  }
  SortByTime(script);
}

void AddDiskFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                   Duration time, FaultScript* script) {
  std::vector<Fault> kinds;
  for (const FaultKind& kind : kFaultKinds) {
    if (kind.fault >= Fault::kPowerCut && !kind.is_permanent) kinds.push_back(kind.fault);
  }
  for (std::size_t i = 0; i < options.disk_faults; ++i) {
    TimedFault fault{.at = DrawSpan(random, time), .fault = kinds[random.Below(kinds.size())]};
    DrawDetails(random, options, nodes, &fault);
    script->push_back(fault);
  }
  SortByTime(script);
}

void AddDescriptorFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                         Duration time, FaultScript* script) {
  for (std::size_t i = 0; i < options.descriptor_faults; ++i) {
    TimedFault fault{.at = DrawSpan(random, time), .fault = Fault::kNoDescriptors};
    DrawDetails(random, options, nodes, &fault);
    script->push_back(fault);
  }
  SortByTime(script);
}

void AddLoadFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                   Duration time, FaultScript* script) {
  for (std::size_t i = 0; i < options.load_faults; ++i) {
    TimedFault fault{.at = DrawSpan(random, time),
                     .fault = random.OneIn(3) ? Fault::kOverload : Fault::kWriteStall};
    DrawDetails(random, options, nodes, &fault);
    script->push_back(fault);
  }
  SortByTime(script);
}

void AddBadBlocks(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                  Duration time, FaultScript* script) {
  // Without an expendable node, a region may have a single replica, which could not be repaired.
  if (options.expendable.empty()) return;
  const std::size_t node = options.expendable[random.Below(options.expendable.size())];
  for (std::size_t i = 0; i < options.bad_blocks; ++i) {
    TimedFault fault{.at = DrawSpan(random, time), .fault = Fault::kBadBlock};
    DrawDetails(random, options, nodes, &fault);
    fault.node = options.spreads_bad_blocks ? (node + i) % nodes : node;
    script->push_back(fault);
  }
  SortByTime(script);
}

void AddSiteFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                   std::size_t founders, Duration time, FaultScript* script) {
  const std::size_t minority = founders < 2 ? 0 : (founders - 2) / 2;
  const std::size_t first_wrong = random.Below(founders);
  const auto add = [&](Fault kind, std::size_t count) {
    SeededRandom own(random.Next());
    for (std::size_t i = 0; i < count; ++i) {
      TimedFault fault{.at = DrawSpan(own, time), .fault = kind};
      DrawDetails(own, options, nodes, &fault);
      // The cluster reacts to these faults only if they last.
      fault.span += DrawSpan(own, kind == Fault::kWrongClock ? time : time / 4);
      if (kind == Fault::kWrongClock) fault.node = (first_wrong + own.Below(minority)) % founders;
      script->push_back(fault);
    }
  };
  add(Fault::kCutLink, options.cut_links);
  add(Fault::kSlowLink, options.slow_links);
  add(Fault::kZoneOutage, options.zone_outages);
  add(Fault::kWrongClock, minority == 0 ? 0 : options.wrong_clocks);
  add(Fault::kRelabel, options.relabelings);
  add(Fault::kRule, options.rule_changes);
  SortByTime(script);
}

void AddSecondBadBlock(Random& random, std::size_t nodes, FaultScript* script) {
  const auto first = std::ranges::find(*script, Fault::kBadBlock, &TimedFault::fault);
  if (first == script->end() || nodes < 3) return;
  const bool has_other_damage = std::ranges::any_of(*script, [&](const TimedFault& one) {
    return KindOf(one.fault).is_permanent &&
           (one.fault != Fault::kBadBlock || one.node != first->node);
  });
  if (has_other_damage) return;
  TimedFault second = *first;
  second.node = (first->node + 1 + random.Below(nodes - 1)) % nodes;
  second.at += DrawSpan(random, Seconds(2));
  script->push_back(second);
  SortByTime(script);
}

std::string ToString(const TimedFault& fault) {
  const FaultKind& kind = KindOf(fault.fault);
  std::string text = FormatSeconds(fault.at) + " " + std::string(kind.name) + " ";
  text += fault.node == TimedFault::kLeader ? "leader" : fmt::format("n{}", fault.node + 1);
  text += " for " + FormatSeconds(fault.span);
  const auto add = [&](std::string_view name, std::int64_t value) {
    if (!name.empty()) text += fmt::format(" {}={}", name, value);
  };
  add(kind.first, fault.first);
  add(kind.second, fault.second);
  return text;
}

Result<TimedFault> ParseFault(std::string_view line, std::size_t nodes) {
  TimedFault fault;
  RUTILE_ASSIGN_OR_RETURN(fault.at, ParseSeconds(TakeWord(&line), "a time"));
  const std::string_view name = TakeWord(&line);
  const FaultKind* kind = FindFault(name);
  if (kind == nullptr) {
    std::string names;
    for (const FaultKind& known : kFaultKinds) names += " " + std::string(known.name);
    return Expected("a fault (one of" + names + ")", name);
  }
  fault.fault = kind->fault;
  RUTILE_ASSIGN_OR_RETURN(fault.node, ParseNode(TakeWord(&line), nodes));
  if (const auto word = TakeWord(&line); word != "for") return Expected("'for'", word);
  RUTILE_ASSIGN_OR_RETURN(fault.span, ParseSeconds(TakeWord(&line), "a duration"));
  const auto parse_parameter = [&](std::string_view wanted, std::int64_t* value) -> Status {
    if (wanted.empty()) return {};
    const std::string_view word = TakeWord(&line);
    const auto number = word.starts_with(wanted) && word.substr(wanted.size()).starts_with('=')
                            ? ParseInteger<std::int64_t>(word.substr(wanted.size() + 1))
                            : std::nullopt;
    if (!number) return Expected(std::string(wanted) + "=NUMBER", word);
    *value = *number;
    return {};
  };
  RUTILE_RETURN_IF_ERROR(parse_parameter(kind->first, &fault.first));
  RUTILE_RETURN_IF_ERROR(parse_parameter(kind->second, &fault.second));
  if (const auto word = TakeWord(&line); !word.empty())
    return Expected("the end of the line", word);
  return fault;
}

}  // namespace rutile::sim

#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// The table of what becomes of each setting and flag of TiKV and PD in Rutile. `rutile config
// import`, `rutile config explain`, the errors for unknown flags and keys, and the manual's page
// are all derived from it.
namespace rutile::config {

// The program that a setting belongs to.
enum class Program : std::uint8_t { kTikv, kPd, kBoth };

enum class Treatment : std::uint8_t {
  kSetting,  // It becomes a line of the configuration file.
  kCommand,  // It is state of the cluster, which a command sets.
  kNotNeeded,
  kUnsupported,
};

// Selects the code that translates a value; see translation.cc.
enum class Conversion : std::uint8_t {
  kPlain,  // The value keeps its meaning, in the unit of Rutile's setting.
  kPath,
  kLabels,
  kLogLevel,
  kApiVersion,
  kIsPositive,
  kZeroIfFalse,
  kTickInterval,
  kElectionTicks,
  kCachePart,
  kLogMemory,
  kNodeName,
  kKeyFile,
  kCipher,
  kMembers,
  kJoin,
  kConfigFile,
  kAllowedNames,
  kKeyspaces,
  kStoreLimit,
  // These become items of a request to PD's HTTP API.
  kPdNumber,
  kPdSwitch,
  kPdLabels,
  kPdIsolation,
};

struct Equivalent {
  Program program = Program::kBoth;
  Treatment treatment = Treatment::kNotNeeded;
  // Dotted keys of the file, and flags with their dashes. "section.*" stands for the keys of the
  // section that no other row names. If the row has a `setting`, these are spellings of one
  // setting, of which the first is the current one.
  std::vector<std::string> names = {};
  std::string_view setting = {};  // The name of Rutile's setting, for kSetting.
  Conversion conversion = Conversion::kPlain;
  std::string_view note = {};  // The reason or advice, as a clause without a final period.
  // The space-separated values that ask for nothing, as an empty value does in every row. "0"
  // matches zero in any unit.
  std::string_view neutral = {};
  // Safety depends on the setting, so an import fails if it cannot carry the value over.
  bool is_critical = false;

  // Returns a clause that says what to do in Rutile, such as "Rutile's setting is `listen`".
  std::string Advice() const;
};

// Returns all rows. Of two rows for the same setting of Rutile, the earlier one takes precedence.
const std::vector<Equivalent>& Equivalents();

// Returns "TiKV", "PD" or "TiKV and PD".
std::string_view ToString(Program program);
// Returns "translated", "command", "not needed" or "unsupported".
std::string_view ToString(Treatment treatment);

// Returns `name` in the spelling of the table, which has dashes in place of underscores.
std::string WithDashes(std::string_view name);

// Returns the row of the key or flag `name` of `program`, or else that of the innermost section
// around it, or null. kBoth searches the rows of both programs.
const Equivalent* FindEquivalent(Program program, std::string_view name);

// Returns the rows that a person may mean by `name`: a key or flag, a key without its section, a
// flag without its dashes, or a section.
std::vector<const Equivalent*> SearchEquivalents(std::string_view name);

// Returns a clause such as "if it is from TiKV, Rutile's setting is `listen`", or an empty string
// if `name` means nothing in TiKV or PD.
std::string AdviceFor(std::string_view name);

}  // namespace rutile::config

#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace rutile::raft::testing {

// Returns a line diff: in order, the lines only in `expected` prefixed with "- ", and the lines
// only in `actual` prefixed with "+ ".
std::vector<std::string> Difference(const std::vector<std::string>& expected,
                                    const std::vector<std::string>& actual);

// The accepted differences between our core and etcd's interaction scripts, parsed from
// etcd_differences.txt. That file has this format:
//
//   kind NAME
//     indented lines that explain why this kind of difference is correct
//   at SCRIPT LINE COMMAND
//     NAME - a line that etcd outputs and we do not
//     NAME + a line that we output and etcd does not
class EtcdDifferences {
 public:
  struct Line {
    std::string kind = {};
    std::string text = {};  // "- ..." or "+ ...".
    friend bool operator==(const Line&, const Line&) = default;
  };
  // Identifies a command by its script and line number.
  struct Place {
    std::string script = {};
    int line = 0;
    friend auto operator<=>(const Place&, const Place&) = default;
  };
  // The differences that are listed for one command.
  struct At {
    std::string command = {};
    std::vector<Line> lines = {};
  };

  // Parses the file's contents. If a line is malformed, error() of the result describes it.
  static EtcdDifferences Parse(const std::string& text);

  const std::string& error() const { return error_; }
  // Returns the explanation of each kind, by name.
  const std::map<std::string, std::string>& kinds() const { return kinds_; }
  const std::map<Place, At>& all() const { return all_; }
  // Compares the diff `found` with the one listed for `place`. Returns the mismatches, or an empty
  // string if there are none.
  std::string Compare(const Place& place, const std::vector<std::string>& found) const;
  // Returns how many lines of each kind are listed for `place`.
  std::map<std::string, int> KindsAt(const Place& place) const;
  // Formats `found` as a section of the file. A line that is not listed yet gets the kind "?".
  std::string Write(const Place& place, const std::string& command,
                    const std::vector<std::string>& found) const;

 private:
  // Returns false if the line is malformed.
  bool ParseLine(const std::string& line);

  std::map<std::string, std::string> kinds_ = {};
  std::map<Place, At> all_ = {};
  std::string kind_ = {};  // During parsing, the kind whose explanation is being read.
  At* at_ = nullptr;       // During parsing, the section that is being read, or null inside a kind.
  std::string error_ = {};
};

}  // namespace rutile::raft::testing

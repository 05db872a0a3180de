#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace rutile::cmd {

// Reads lines from a terminal through libedit, with line editing, history and tab completion.
//
// Not thread-safe.
class LineEditor {
 public:
  // `history` is the initial history, oldest line first. Tab completes the first word of a line
  // from `words`, or lists the candidates if it is ambiguous.
  LineEditor(std::vector<std::string> words, const std::vector<std::string>& history);
  ~LineEditor();
  LineEditor(const LineEditor&) = delete;
  LineEditor& operator=(const LineEditor&) = delete;

  // Returns the next line without its newline, or nullopt at the end of the input. Ctrl-C discards
  // the line being typed.
  std::optional<std::string> Read(const std::string& prompt);
  void AddToHistory(const std::string& line);

 private:
  struct Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace rutile::cmd

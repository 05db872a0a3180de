#include "cmd/kv/line_editor.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <histedit.h>
#include <langinfo.h>
#include <signal.h>

#include <algorithm>
#include <clocale>
#include <cstdio>
#include <string_view>
#include <utility>

#include "cmd/commands.h"

namespace rutile::cmd {
namespace {

constexpr int kHistorySize = 1000;

// libedit decodes its input according to the process locale. Fall back to C.UTF-8, so that UTF-8
// values can be typed even if the user's locale is not UTF-8.
void UseUtf8Locale() {
  if (std::setlocale(LC_CTYPE, "") != nullptr &&
      std::string_view(nl_langinfo(CODESET)) == "UTF-8") {
    return;
  }
  std::setlocale(LC_CTYPE, "C.UTF-8");
}

}  // namespace

struct LineEditor::Impl {
  std::vector<std::string> words;
  std::string prompt = {};
  EditLine* editor = nullptr;
  History* history = nullptr;

  static Impl* FromEditor(EditLine* editor) {
    void* data = nullptr;
    ::el_get(editor, EL_CLIENTDATA, &data);
    return static_cast<Impl*>(data);
  }
  static char* Prompt(EditLine* editor) { return FromEditor(editor)->prompt.data(); }

  static unsigned char Complete(EditLine* editor, int) {
    const LineInfo* line = ::el_line(editor);
    const std::string typed(line->buffer, line->cursor);
    // Only the command is completed, not keys or values.
    if (typed.find(' ') != std::string::npos) return CC_ERROR;
    std::vector<std::string> candidates = FromEditor(editor)->words;
    std::erase_if(candidates, [&](const std::string& word) { return !word.starts_with(typed); });
    if (candidates.empty()) return CC_ERROR;
    // The word grows to the longest common prefix. If only one word matches, a space follows.
    std::string common = candidates.front();
    for (const auto& word : candidates)
      common.erase(std::ranges::mismatch(common, word).in1, common.end());
    if (candidates.size() == 1) common += ' ';
    if (common != typed) {
      ::el_insertstr(editor, common.substr(typed.size()).c_str());
      return CC_REFRESH;
    }
    PrintNow(fmt::format("\n{}  ", fmt::join(candidates, "  ")));
    return CC_REDISPLAY;
  }

  static unsigned char DiscardLine(EditLine* editor, int) {
    const LineInfo* line = ::el_line(editor);
    const auto size = static_cast<int>(line->lastchar - line->buffer);
    ::el_cursor(editor, size);
    ::el_deletestr(editor, size);
    PrintNow("^C");
    return CC_REDISPLAY;
  }

  // libedit's signal handler restores the terminal mode before the process stops, and sets it again
  // when the process continues.
  static unsigned char Suspend(EditLine*, int) {
    ::kill(0, SIGTSTP);
    return CC_NORM;
  }
};

LineEditor::LineEditor(std::vector<std::string> words, const std::vector<std::string>& history)
    : impl_(std::make_unique<Impl>(Impl{.words = std::move(words)})) {
  UseUtf8Locale();
  impl_->history = ::history_init();
  HistEvent event = {};
  ::history(impl_->history, &event, H_SETSIZE, kHistorySize);
  for (const std::string& line : history) AddToHistory(line);

  EditLine* editor = ::el_init("rutile", stdin, stdout, stderr);
  impl_->editor = editor;
  ::el_set(editor, EL_CLIENTDATA, impl_.get());
  ::el_set(editor, EL_PROMPT, &Impl::Prompt);
  ::el_set(editor, EL_EDITOR, "emacs");
  // Have libedit restore the terminal mode when a signal ends the process.
  ::el_set(editor, EL_SIGNAL, 1);
  ::el_set(editor, EL_HIST, &::history, impl_->history);
  ::el_set(editor, EL_ADDFN, "rutile-complete", "completes a command", &Impl::Complete);
  ::el_set(editor, EL_ADDFN, "rutile-give-up", "discards the line", &Impl::DiscardLine);
  ::el_set(editor, EL_BIND, "^I", "rutile-complete", nullptr);
  ::el_set(editor, EL_BIND, "^R", "em-inc-search-prev", nullptr);
  // While a line is being typed, Ctrl-C is an ordinary key. While a command runs, it ends the
  // process. Ctrl-Z suspends the process as usual.
  ::el_set(editor, EL_SETTY, "-d", "-isig", nullptr);
  ::el_set(editor, EL_ADDFN, "rutile-suspend", "stops the process", &Impl::Suspend);
  ::el_set(editor, EL_BIND, "^C", "rutile-give-up", nullptr);
  ::el_set(editor, EL_BIND, "^Z", "rutile-suspend", nullptr);
}

LineEditor::~LineEditor() {
  ::el_end(impl_->editor);
  ::history_end(impl_->history);
}

std::optional<std::string> LineEditor::Read(const std::string& prompt) {
  impl_->prompt = prompt;
  int size = 0;
  const char* line = ::el_gets(impl_->editor, &size);
  if (line == nullptr || size <= 0) {
    PrintNow("");
    return std::nullopt;
  }
  std::string read(line);  // `size` counts characters, not bytes.
  if (!read.empty() && read.back() == '\n') read.pop_back();
  return read;
}

void LineEditor::AddToHistory(const std::string& line) {
  HistEvent event = {};
  ::history(impl_->history, &event, H_ENTER, line.c_str());
}

}  // namespace rutile::cmd

#include "base/diagnostics/problem.h"

#include <utility>

namespace rutile {

void ProblemRegistry::Set(std::string key, Problem problem) {
  MutexLock lock(mutex_);
  problems_.insert_or_assign(std::move(key), std::move(problem));
}

void ProblemRegistry::Clear(std::string_view key) {
  MutexLock lock(mutex_);
  if (const auto found = problems_.find(key); found != problems_.end()) problems_.erase(found);
}

void ProblemRegistry::AddSource(Source source) {
  MutexLock lock(mutex_);
  sources_.push_back(std::move(source));
}

std::vector<Problem> ProblemRegistry::All() const {
  std::vector<Problem> all;
  std::vector<Source> sources;
  {
    MutexLock lock(mutex_);
    all.reserve(problems_.size());
    for (const auto& [key, problem] : problems_) all.push_back(problem);
    sources = sources_;
  }
  for (const Source& source : sources) {
    for (Problem& problem : source()) all.push_back(std::move(problem));
  }
  return all;
}

}  // namespace rutile

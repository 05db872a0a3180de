#pragma once

#include <map>
#include <string>
#include <string_view>

// The placeholders that deployment tools fill in: $NAME, ${NAME}, ${NAME:-DEFAULT}, Kubernetes'
// $(NAME), and {{ NAME }} in templates.
namespace rutile::config {

using Variables = std::map<std::string, std::string, std::less<>>;

// Replaces the placeholders that have a variable or a default, and keeps the others.
std::string ExpandPlaceholders(std::string_view text, const Variables& variables);

// Returns the length of the placeholder with which `text` begins, or 0.
std::size_t PlaceholderLength(std::string_view text);

// Returns whether `text` has a placeholder, or one of systemd's specifiers such as %i.
bool HasPlaceholder(std::string_view text);

}  // namespace rutile::config

#pragma once

#include <unicode/uniset.h>

#include "cop/expr/regexp/scanner.h"
#include "cop/expr/regexp/tree.h"

namespace rutile::cop::regexp {

// Parses a part of a pattern that matches one character: a literal, an escape, a dot or a class.
CharacterSet ParseSet(Scanner& in);

CharacterSet ToCharacterSet(const icu::UnicodeSet& set);

}  // namespace rutile::cop::regexp

// The weights of the collations that do not compare UTF-8 bytes. Each function builds its table on
// the first call, in a few milliseconds, and is thread-safe. All tables together take about 5 MiB.
#pragma once

#include "cop/collation/weight_table.h"

namespace rutile::cop {

// In general_ci, a letter roughly has the weight of its uppercase form without accents.
const WeightTable& GeneralWeights();

// unicode_ci and 0900_ai_ci have the primary weights of the Unicode Collation Algorithm (UCA), in
// its versions 4.0.0 and 9.0.0.
const WeightTable& Uca400Weights();
const WeightTable& Uca900Weights();

// In gbk_bin and gb18030_bin, each byte of a character's code is a weight.
const WeightTable& GbkBinWeights();
const WeightTable& Gb18030BinWeights();

// The chinese_ci collations order ideographs by their pinyin.
const WeightTable& GbkChineseWeights();
const WeightTable& Gb18030ChineseWeights();

}  // namespace rutile::cop

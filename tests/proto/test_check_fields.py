"""Tests that check_fields.py can fail."""

import pathlib
import unittest

import accessors
import check_fields

SCHEMA = check_fields.parse_upstream("p.Get key range:p.Range\np.Range start\np.Put key\n")
READS_ALL = "void Get(const p::Get& get) {\n  Use(get.key(), get.range().start());\n}\n"


def wrong_fields(source, ignored=()):
    used = accessors.used_fields({pathlib.Path("a.cc"): source}, SCHEMA)
    entries = [("read", name) for name in ignored]
    return [line.split()[0] for line in check_fields.check([("read", "p.Get")], SCHEMA, used, entries)]


class CheckFields(unittest.TestCase):
    def test_a_field_must_be_read_or_listed(self):
        self.assertEqual(wrong_fields(READS_ALL), [])
        self.assertEqual(wrong_fields(READS_ALL.replace(".start()", "")), ["p.Range.start"])
        self.assertEqual(wrong_fields("", ["p.Get.key", "p.Get.range"]), [])

    def test_only_a_read_of_the_same_message_is_evidence(self):
        source = READS_ALL.replace("get)", "get, const p::Put& put)")
        for other in ("put.key()", "get.set_key(1)", '"get.key()"', "/*get.key()*/"):
            self.assertEqual(wrong_fields(source.replace("get.key()", other)), ["p.Get.key"], other)

    def test_a_template_reads_the_messages_of_its_users(self):
        template = "template <class T>\n" + READS_ALL.replace("p::Get", "T")
        self.assertEqual(wrong_fields(template), ["p.Get.key", "p.Get.range"])
        self.assertEqual(wrong_fields(template + "void Run(const p::Get& get) { Get(get); }\n"), [])

    def test_a_stale_entry_fails(self):
        for name in ("p.Get.key", "p.Get.gone", "p.Put.key"):
            self.assertEqual(wrong_fields(READS_ALL, [name]), [name])

    def test_an_entry_needs_a_reason(self):
        entry = "  request p.Get key\n"
        self.assertEqual(check_fields.parse_ignored("Why.\n" + entry), [("read", "p.Get.key")])
        self.assertRaises(ValueError, check_fields.parse_ignored, entry + entry)


if __name__ == "__main__":
    unittest.main()

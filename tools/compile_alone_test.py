#!/usr/bin/env python3
"""Tests compile_alone.py with the real compiler."""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import compile_alone


class CompileAloneTest(unittest.TestCase):
    def test_what_the_other_files_of_a_group_include_hides_no_missing_include(self):
        user = '#include "a.h"\n#include "b.h"\nB b;\n'
        files = {'a.h': '#pragma once\nstruct A {};\n', 'b.h': '#pragma once\nstruct B : A {};\n',
                 'one.cc': user, 'two.cc': user, 'bad.cc': '#include "a.h"\nB b;\n'}
        with tempfile.TemporaryDirectory() as root:
            for name, text in files.items():
                pathlib.Path(root, name).write_text(text)
            for third, failed in (('a.h', []), ('bad.cc', ['bad.cc']), ('b.h', ['b.h'])):
                done = subprocess.run([compile_alone.__file__, 'one.cc', 'two.cc', third], cwd=root,
                                      capture_output=True, text=True)
                self.assertEqual((done.returncode, re.findall('(?m)^alone: (.*)', done.stdout)), (len(failed), failed))


if __name__ == '__main__':
    if not shutil.which(compile_alone.COMPILE[0]):
        print('SKIPPED: no clang: scripts/install-deps --lint')
        sys.exit(77)
    unittest.main()

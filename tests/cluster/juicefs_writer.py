"""Writes numbered files into a directory until its input ends, and prints the number of each one that is durable.

    juicefs_writer.py DIRECTORY

It is a process of its own, because a test that had a file open on a mount could not start a node during an outage:
the new process would close its copy of the descriptor, and that waits for the file system.
"""
import os
import random
import select
import sys


def contents(number):
    generator = random.Random(number)
    return generator.randbytes(generator.randrange(20_000))


def main(directory):
    os.mkdir(directory)
    os.chdir(directory)
    number = 0
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        with open('new', 'xb') as file:
            file.write(contents(number))
            file.flush()
            os.fsync(file.fileno())
        os.rename('new', str(number))
        print(number, flush=True)
        number += 1


if __name__ == '__main__':
    main(sys.argv[1])

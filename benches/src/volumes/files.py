"""Writes random data. Arguments: `create` or `change`, the folder, the number of files, their total size and the changed bytes."""

import os
import sys

BLOCK = 1 << 20
action, root = sys.argv[1:3]
count, total, changed = map(int, sys.argv[3:6])
size = max(total // count, 1)
blocks = [(number, offset) for number in range(count) for offset in range(0, size, BLOCK)]
if action == "change":
    # The changes are spread evenly, as in a database.
    wanted = min(-(-changed // min(size, BLOCK)), len(blocks))
    blocks = [blocks[index * len(blocks) // wanted] for index in range(wanted)]
for number, offset in blocks:
    os.makedirs(f"{root}/{number // 1000}", exist_ok=True)
    file = os.open(f"{root}/{number // 1000}/{number}", os.O_WRONLY | os.O_CREAT, 0o644)
    os.pwrite(file, os.urandom(min(BLOCK, size - offset)), offset)
    os.close(file)
os.sync()

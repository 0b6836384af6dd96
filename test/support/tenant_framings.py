"""Puts a script of tenant_scripts.py into one of the framings of framings.py."""

import collections
import itertools
import random

from application_forms import shown
from framings import Framer, Framing
from tenant_scripts import Purpose, Step, with_stubs


def in_framing(script: list[Step], framing: Framing, seed: int) -> list[Step]:
    """Steps are joined only if they follow each other and have the same client."""
    if framing is Framing.MIXED:
        return script
    rng = random.Random(f"{framing} {seed}")
    framers = collections.defaultdict(lambda: Framer(framing, rng))
    result = []
    for client, group in itertools.groupby(script, lambda step: step.client if step.request and not step.event else ""):
        steps = list(group)
        if not client:
            result += steps
            for step in steps:
                if not step.event:  # a disconnect
                    framers.pop(step.client, None)
            continue
        for replaced, request in framers[client].frame([step.request for step in steps]):
            joined = steps[replaced]
            purpose = Purpose.DDL if any(step.purpose is Purpose.DDL for step in joined) else joined[-1].purpose
            result.append(Step(client, purpose, with_stubs(shown(request)), request,
                               tuple(each for step in joined for each in step.needs),
                               max(step.transaction for step in joined)))
    return result

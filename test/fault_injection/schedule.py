"""Draws a cluster and a schedule of faults from a seed."""

import random
from dataclasses import dataclass, replace

DURATION = 13  # seconds; rounds are added until their planned length reaches it


@dataclass(frozen=True)
class Layout:
    """The cluster. Node 0 is the first primary."""
    servers: int
    backends: int  # if less than `servers`, pgtorii does not know the last standby
    replication: str  # "asynchronous", "named", "*", "FIRST k" or "ANY k"
    cascade: bool  # the last standby streams from node 1
    slots: bool
    promotion: str  # "auto_promote", "both scripts", "failover script" or "by hand"
    monitor: str  # the user for checks: "postgres", "monitor" (has pg_monitor) or "unprivileged"
    proxies: int
    settings: dict
    heals: bool = False  # with restart_command and pgtorii rejoin

    def synchronous_standby_names(self, node: int) -> str:
        if self.replication == "asynchronous":
            return ""
        if self.replication == "named":
            return f"server{2 % self.servers if node == 1 else 1}"
        if self.replication == "*":
            return "*"
        return f"{self.replication} ({', '.join(f'server{each}' for each in range(self.servers))})"


@dataclass(frozen=True)
class Event:
    """`kind` is a method of events.Events.

    The targets "primary" and "standby N" are resolved when the round begins, "current primary" when the event does.
    """
    at: float  # seconds after the beginning of the round
    kind: str
    target: str = ""
    seconds: float = 0
    option: str = ""

    def __str__(self):
        parts = (self.kind, self.target, self.option and f"({self.option})",
                 self.seconds and f"for {self.seconds:.1f} s")
        return " ".join(part for part in parts if part)


def draw(seed: int) -> tuple[Layout, list[list[Event]]]:
    """The events of a round overlap. A round begins when those of the previous one have finished."""
    source = random.Random(seed)
    layout = _draw_layout(source)
    rounds = _Rounds(source, layout).draw()
    heals = layout.promotion == "auto_promote" and source.random() < 0.6
    for events in rounds:
        if len(events) > 1 and source.random() < 0.1:
            events.append(Event(source.uniform(0, 2), "pause_failover", "", source.uniform(1, 3)))
    return replace(layout, heals=heals), rounds


def _draw_layout(source: random.Random) -> Layout:
    pick = source.choice
    servers = pick((2, 3, 3, 3, 3, 4, 4))
    cascade = servers > 2 and source.random() < 0.25
    count = pick((1, 1, 2)) if servers == 4 else 1
    promotion = pick(("auto_promote",) * 6 + ("both scripts",) * 3 + ("failover script", "by hand", "by hand"))
    needs_superuser = promotion in ("auto_promote", "failover script")
    return Layout(
        servers=servers, backends=servers - (servers > 2 and source.random() < 0.12),
        replication=pick(("asynchronous", "asynchronous", "named", "*", f"FIRST {count}", f"ANY {count}")),
        cascade=cascade, slots=promotion == "both scripts" or source.random() < 0.4, promotion=promotion,
        monitor="postgres" if needs_superuser else pick(("postgres", "monitor", "monitor", "unprivileged")),
        proxies=pick((1, 1, 1, 3)),
        settings={"pool_mode": pick(("session", "transaction")), "sr_check_period": pick((1, 1, 1, 3)),
                  "health_check_max_retries": pick((0, 0, 1)),
                  **{name: pick(("on", "off")) for name in ("failover_on_backend_error", "auto_failback",
                                                            "failover_on_backend_shutdown", "detach_false_primary")}})


class _Rounds:
    """Independent faults seldom put data at risk, so most rounds first weaken standbys and then fail the primary."""

    def __init__(self, source: random.Random, layout: Layout):
        self._pick, self._between, self._random = source.choice, source.uniform, source.random
        self._layout = layout

    def draw(self) -> list[list[Event]]:
        patterns = (self._failover, self._failover, self._best_standby_away, self._best_standby_away, self._stray,
                    self._stray, self._power_cut, self._power_cut, self._switchover, self._switchover,
                    self._switchover, self._two_failovers, self._power_cut_after_failover, self._unrelated)
        rounds, length = [], 0.0
        ends_with_loss = self._random() < (0.3 if self._layout.replication == "asynchronous" else 0.5)
        if self._random() < (0.5 if self._layout.replication == "named" else 0.15):
            # Planned maintenance. Later rounds seldom find the cluster as its layout describes it.
            rounds.append([Event(0, "idle", "", 2), Event(0.7, "switchover", self._standbys()[-1])])
            length += 2
        while length < DURATION - (7 if ends_with_loss else 0):
            if rounds and self._random() < 0.7:
                rounds.append([Event(0, "repair")])
                length += 1
            if self._random() < 0.15:
                rounds.append([Event(0, "empty_work_dir", self._pick(("all", "all", "leader", "follower")))])
                length += 2
            events = self._pick(patterns)()
            while self._random() < 0.3:
                events.append(self._any_event())
            rounds.append(sorted(events, key=lambda event: event.at))
            length += max(event.at + event.seconds for event in events) + 1
        return [*rounds, [Event(0, "repair")], self._permanent_loss()] if ends_with_loss else rounds

    def _standbys(self) -> list[str]:
        return [f"standby {number}" for number in range(1, self._layout.servers)]

    def _standby(self) -> str:
        return self._pick(self._standbys())

    def _outage(self, at: float, target: str) -> Event:
        kind, option, shortest, longest = self._pick((
            ("kill", "", 1, 5), ("kill", "", 3, 5), ("kill", "stays down", 3, 4), ("freeze", "", 2, 6),
            ("restart", "", 0, 3), ("slow_shutdown", self._pick(("smart", "fast")), 2, 4), ("fill", "", 2, 4),
            ("detach", "", 2, 4)))
        return Event(at, kind, target, self._between(shortest, longest), option)

    def _lag(self, at: float, target: str, seconds: float) -> Event:
        return Event(at, self._pick(("stall_sender", "disconnect")), target, seconds, self._pick(("", "", "2 MB")))

    def _weakness(self, at: float, target: str) -> Event:
        seconds = self._between(3, 6)
        blocked = Event(at, "block_replay", target, seconds, self._pick(("pause", "conflict")))
        return self._pick((self._lag(at, target, seconds), self._lag(at, target, seconds), blocked,
                           self._outage(at, target)))

    def _proxy_restart(self, at: float) -> Event:
        return Event(at, self._pick(("kill_proxy", "kill_proxy", "stop_proxy")),
                     self._pick(("leader", "leader", "follower", "all")), self._between(0, 2), self._pick(("", "-D")))

    def _any_event(self) -> Event:
        at, target = self._between(0, 3), self._pick(("current primary", self._standby()))
        return self._pick((self._outage(at, target), self._weakness(at, self._standby()), self._proxy_restart(at),
                           self._proxy_restart(at), Event(at, "attach", target), Event(at, "idle", "", 2),
                           Event(at, "switchover", self._standby()), Event(at, "promote", self._standby())))

    def _everything_off(self, at: float, first: str = "") -> list[Event]:
        """Each machine returns at its own time, the primary sometimes after failover_startup_grace."""
        kind = self._pick(("kill", "kill", "restart"))
        return [Event(at, "kill_proxy", "all", self._between(0.5, 2), self._pick(("", "-D"))),
                *(Event(at + 0.1, kind, target, 0.3 if target == first else self._pick((0.3, 2, 4, longest)))
                  for target, longest in (("primary", 8), *((each, 5) for each in self._standbys())))]

    def _failover(self) -> list[Event]:
        at = self._between(0.5, 2.5)
        events = [self._weakness(self._between(0, 0.5), each) for each in self._standbys() if self._random() < 0.6]
        if self._random() < 0.3:
            events.append(self._proxy_restart(at + self._between(0, 0.3)))
        return [*events, self._outage(at, "primary")]

    def _best_standby_away(self) -> list[Event]:
        best, at = self._pick(("standby 1", self._standby())), self._between(1, 2.5)
        events = [self._lag(0, each, at + 2) for each in self._standbys() if each != best]
        if self._random() < 0.4:
            events.append(self._proxy_restart(at + self._between(0, 1)))
        if self._random() < 0.35:
            events.append(Event(at + 2, "switchover", self._standby()))
        return [*events, self._outage(at - self._between(0, 0.5), best),
                Event(at, "kill", "primary", self._between(3, 5), self._pick(("", "stays down")))]

    def _stray(self) -> list[Event]:
        at = self._between(1, 4)
        later = self._pick(([self._outage(at, "primary")], [self._outage(at, "primary")], [self._proxy_restart(at)],
                            [Event(0, "kill_proxy", "all", 2, self._pick(("", "-D")))], self._everything_off(at)))
        return [Event(0.2, "promote", self._standby()), *later]

    def _power_cut(self) -> list[Event]:
        at = self._between(1, 2)
        lagging = self._pick((self._standby(), self._standbys()[-1]))
        return [self._lag(0, lagging, at + 1), *self._everything_off(at, first=lagging)]

    def _power_cut_after_failover(self) -> list[Event]:
        return [Event(0, "kill", "primary", 0, "stays down"),
                *self._everything_off(self._between(2, 3), "primary")]

    def _switchover(self) -> list[Event]:
        events = [Event(1, "switchover", self._pick((self._standby(), self._standbys()[-1])), 1)]
        if self._random() < 0.5:
            events.append(Event(0.2, "idle", "", 3))
        at = self._between(0.8, 1.3)
        return events + self._pick(([], [], [self._weakness(0, self._standby())], [self._outage(at, "primary")],
                                    [self._outage(at, self._standby())], [self._proxy_restart(at)],
                                    [Event(at - 0.3, "freeze", "primary", self._pick((3, 12)))]))

    def _two_failovers(self) -> list[Event]:
        return [Event(0, "kill", "primary", self._between(2, 6)),
                self._outage(self._between(0.3, 3), "current primary")]

    def _permanent_loss(self) -> list[Event]:
        """Starting everything does not end this outage, so it often takes a hint."""
        at, best = self._between(1.5, 2.5), self._pick(("standby 1", self._standby()))
        events = [self._lag(0, each, at + 0.5) for each in self._standbys() if each != best]
        choices = [Event(0, "promote", best), Event(0, "disconnect", best, at + 0.5, "2 MB")]
        if self._layout.backends > 2:
            choices += [Event(at, "destroy", best)] * 4
        return [*events, self._pick(choices), Event(at, "destroy", "primary")]

    def _unrelated(self) -> list[Event]:
        return [self._any_event() for _ in range(3)]

"""Draws a cluster and a schedule of faults from a seed."""

import random
from dataclasses import dataclass

SCHEDULE_SECONDS = 13  # seconds; rounds are added until their planned length reaches it


@dataclass(frozen=True)
class Layout:
    """The topology and configuration of the cluster under test. Node 0 is the first primary."""
    servers: int
    backends: int  # if less than `servers`, pgtorii does not know the last standby
    replication: str  # "asynchronous", "named", "*", "FIRST k" or "ANY k"
    cascade: bool  # the last standby streams from node 1
    slots: bool
    promotion: str  # "auto_promote", "both scripts", "failover script" or "by hand"
    monitor: str  # the user for checks: "postgres", "monitor" (has pg_monitor) or "unprivileged"
    proxies: int
    settings: dict
    heals: bool = False  # Servers are repaired by restart_command and pgtorii rejoin.
    synchronous_mode: str = "off"  # For a pgtorii release without it, the servers are set up as in `replication`.
    guard: str = "auto"  # failover_synchronous_guard
    names_primary: bool = True  # Otherwise backend_application_name0 is not set, and no server lists itself.
    archive: str = ""  # "archive", or "restore" if the standbys also have a restore_command
    limits_wal: bool = False  # with max_slot_wal_keep_size
    direct_client: bool = False
    cancels: bool = False  # Clients have a query timeout.

    @property
    def confirmations(self) -> int:
        """How many standbys must confirm a commit."""
        return int(self.replication[-1]) if self.replication[-1].isdigit() else int(self.replication != "asynchronous")

    @property
    def is_guarded(self) -> bool:
        """Whether pgtorii refuses a failover that could lose synchronous commits."""
        return self.guard == "on" or self.guard == "auto" and "script" not in self.promotion

    def synchronous_standby_names(self, node: int) -> str:
        if self.replication == "asynchronous":
            return ""
        if self.replication == "named":
            return f"server{2 % self.servers if node == 1 else 1}"
        if self.replication == "*":
            return "*"
        names = (f"server{each}" for each in range(self.servers) if self.names_primary or each != node)
        return f"{self.replication} ({', '.join(names)})"


@dataclass(frozen=True)
class Event:
    """One scheduled fault or command. `kind` names the method of events.Events that causes it.

    The targets "primary" and "standby N" are resolved when the round begins, "current primary" when the event does.
    """
    at: float  # seconds after the beginning of the round
    kind: str
    target: str = ""
    seconds: float = 0
    option: str = ""
    is_single: bool = False  # The event is the only failure of its round, and lasts until writes resume.
    handicap: str = ""  # With is_single, what holds up the last standby's replay: a "report" query or apply "delay".

    def __str__(self):
        parts = (self.kind, self.target, self.option and f"({self.option})",
                 self.seconds and f"for {self.seconds:.1f} s", self.is_single and "and until writes resume",
                 self.handicap and f"(with a {self.handicap} on a standby)")
        return " ".join(part for part in parts if part)


def draw(seed: int) -> tuple[Layout, list[list[Event]]]:
    """Returns a cluster layout and rounds of faults. The faults of a round overlap; the rounds do not."""
    rng = random.Random(seed)
    layout = _draw_layout(rng)
    rounds = _RoundGenerator(rng, layout).draw()
    for events in rounds:
        if len(events) > 1 and not any(each.is_single for each in events) and rng.random() < 0.1:
            events.append(Event(rng.uniform(0, 2), "pause_failover", "", rng.uniform(1, 3)))
    return layout, rounds


def _draw_layout(rng: random.Random) -> Layout:
    pick = rng.choice
    servers = pick((2, 2, 3, 3, 3, 3, 3, 3, 4))
    cascade = servers > 2 and rng.random() < 0.2
    backends = servers - (servers > 2 and rng.random() < 0.15)
    count = pick((1, 2)) if backends == 4 else 1
    promotion = pick(("auto_promote",) * 10 + ("both scripts",) * 3 + ("failover script", "by hand", "by hand"))
    mode = "off" if promotion == "by hand" else pick(("off", "off", "off", "off", "on", "on", "strict"))
    static = pick(("asynchronous", "asynchronous", "named", "*", f"FIRST {count}", f"ANY {count}", f"ANY {count}"))
    needs_superuser = promotion in ("auto_promote", "failover script") or mode != "off"
    slots = promotion == "both scripts" or rng.random() < 0.5
    return Layout(
        servers=servers, backends=backends, replication=static if mode == "off" else f"ANY {count}",
        cascade=cascade, slots=slots, promotion=promotion,
        monitor="postgres" if needs_superuser else pick(("postgres", "monitor", "monitor", "unprivileged")),
        proxies=pick((1, 1, 1, 3)),
        settings={"pool_mode": pick(("session", "transaction")), "sr_check_period": pick((1, 1, 3)),
                  "health_check_max_retries": pick((0, 0, 1)),
                  **{name: pick(("on", "off")) for name in ("failover_on_backend_error", "auto_failback",
                                                            "failover_on_backend_shutdown", "detach_false_primary")}},
        heals=promotion == "auto_promote" and rng.random() < 0.6, synchronous_mode=mode,
        guard=pick(("auto", "on") if "script" in promotion else ("auto",) * 9 + ("off",)),
        names_primary=mode != "off" or rng.random() < (0.9 if backends == servers else 0.4),
        archive=pick(("", "", "", "archive", "restore" if promotion == "auto_promote" else "")),
        limits_wal=slots and rng.random() < 0.4, direct_client=rng.random() < 0.5, cancels=rng.random() < 0.3)


class _RoundGenerator:
    """Independent faults seldom put data at risk, so most rounds first weaken standbys and then fail the primary."""

    def __init__(self, rng: random.Random, layout: Layout):
        self._pick, self._between, self._random = rng.choice, rng.uniform, rng.random
        self._layout = layout

    def draw(self) -> list[list[Event]]:
        patterns = (self._failover, self._failover, self._best_standby_down, self._best_standby_down, self._split_brain,
                    self._split_brain, self._power_cut, self._power_cut, self._switchover, self._switchover,
                    self._switchover, self._two_failovers, self._power_cut_after_failover, self._unrelated_faults,
                    self._partition, self._partition, self._partition, self._unconfirmed_commits)
        layout = self._layout
        if layout.confirmations and layout.servers > 2:
            patterns += (self._unseen_return,) * 6
        patterns += (self._unconfirmed_commits,) * 4 * layout.cancels + (self._invalid_slot,) * 5 * layout.limits_wal
        patterns += (self._archive_backlog,) * 8 * bool(layout.archive)
        rounds, length = [], 0.0
        ends_with_loss = self._random() < (0.3 if self._layout.replication == "asynchronous" else 0.5)
        if self._random() < (0.5 if self._layout.replication == "named" else 0.15):
            # A planned switchover comes first, because later rounds seldom find the cluster intact.
            rounds.append([Event(0, "idle", "", 2), Event(0.7, "switchover", self._standbys()[-1])])
            length += 2
        single = self._pick(("first", "first", "last", ""))
        if single == "first":
            rounds += self._single_failure(needs_repair=bool(rounds))
        length += 3 * bool(single)
        while length < SCHEDULE_SECONDS - (7 if ends_with_loss else 0):
            if rounds and self._random() < 0.8:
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
        if single == "last":
            rounds += self._single_failure(needs_repair=True)
        elif layout.archive and not ends_with_loss:
            rounds.append([Event(0, "repair")])
        return [*rounds, [Event(0, "repair")], self._permanent_loss()] if ends_with_loss else rounds

    def _standbys(self) -> list[str]:
        return [f"standby {number}" for number in range(1, self._layout.servers)]

    def _standby(self) -> str:
        return self._pick(self._standbys())

    def _outage(self, at: float, target: str) -> Event:
        kind, option, shortest, longest = self._pick((
            ("kill", "", 1, 5), ("kill", "", 3, 5), ("kill", "stays down", 3, 4), ("freeze", "", 2, 6),
            ("restart", "", 0, 3), ("slow_shutdown", self._pick(("smart", "fast")), 2, 4), ("fill", "", 2, 4),
            ("detach", "", 2, 4), ("isolate", "", 3, 6), ("freeze_postmaster", "", 3, 6),
            ("cut_from_proxy", self._pick(("all", "all", "leader", "follower")), 3, 6)))
        return Event(at, kind, target, self._between(shortest, longest), option)

    def _lag(self, at: float, target: str, seconds: float) -> Event:
        return Event(at, self._pick(("stall_sender", "disconnect", "cut_from_upstream")), target, seconds,
                     self._pick(("", "", "2 MB")))

    def _standby_fault(self, at: float, target: str) -> Event:
        seconds = self._between(3, 6)
        blocked = Event(at, "block_replay", target, seconds, self._pick(("pause", "conflict")))
        return self._pick((self._lag(at, target, seconds), self._lag(at, target, seconds), blocked,
                           self._outage(at, target)))

    def _proxy_restart(self, at: float) -> Event:
        return Event(at, self._pick(("kill_proxy", "kill_proxy", "stop_proxy")),
                     self._pick(("leader", "leader", "follower", "all")), self._between(0, 2), self._pick(("", "-D")))

    def _any_event(self) -> Event:
        at, target = self._between(0, 3), self._pick(("current primary", self._standby()))
        return self._pick((self._outage(at, target), self._standby_fault(at, self._standby()), self._proxy_restart(at),
                           self._proxy_restart(at), Event(at, "attach", target), Event(at, "idle", "", 2),
                           Event(at, "switchover", self._standby()), self._stray_promotion(at, self._standby()),
                           Event(at, "cut_from_standby", self._standby(), 5, self._pick(("first", "last"))),
                           Event(at, "batch", "", 4)))

    def _stray_promotion(self, at: float, target: str) -> Event:
        """Promotes a standby behind pgtorii's back. With restore_command, returns an outage instead: standbys would
        follow the stray timeline even after a rebuild."""
        return self._outage(at, target) if self._layout.archive == "restore" else Event(at, "promote", target)

    def _everything_off(self, at: float, first: str = "") -> list[Event]:
        """A power cut. Each machine returns at its own time, the primary sometimes after failover_startup_grace."""
        kind = self._pick(("kill", "kill", "restart"))
        return [Event(at, "kill_proxy", "all", self._between(0.5, 2), self._pick(("", "-D"))),
                *(Event(at + 0.1, kind, target, 0.3 if target == first else self._pick((0.3, 2, 4, longest)))
                  for target, longest in (("primary", 8), *((each, 5) for each in self._standbys())))]

    def _single_failure(self, needs_repair: bool) -> list[list[Event]]:
        layout, before = self._layout, [Event(0, "repair")] * needs_repair
        if layout.limits_wal:  # A former primary may have slots that nothing advances.
            before += [Event(0, "switchover", self._standby()), Event(0, "repair"), Event(0, "recycle_wal", "primary")]
        # Without a follow_primary_command, a person has to give the new primary its synchronous standbys.
        is_automatic = layout.promotion in ("auto_promote", "both scripts") or (
            layout.promotion == "failover script" and (not layout.confirmations or layout.synchronous_mode == "on"))
        kinds, handicap = ("kill", "kill", "restart", "freeze", "freeze_postmaster", "isolate", "cut_from_proxy"), ""
        if layout.proxies > 1 and self._random() < 0.15:
            target, kind = "leader", "kill_proxy"
        elif is_automatic and self._random() < 0.7:
            target, kind = "primary", self._pick(kinds + ("cut_from_proxy",) * 3)
            if layout.promotion == "auto_promote" and layout.backends > 2 and not layout.cascade:
                handicap = self._pick(("",) * 5 + ("report", "delay"))
        else:
            target, kind = self._standby(), self._pick(kinds + ("cut_from_upstream",) * 2)
        # Sessions outlast a frozen postmaster until the health check fails.
        seconds = 8 if kind == "freeze_postmaster" else self._between(1, 4)
        events = [Event(0.5, kind, target, seconds, is_single=True, handicap=handicap)]
        if self._random() < (0.7 if kind in ("cut_from_proxy", "freeze_postmaster") else 0.15):
            events.append(Event(0, "batch", "", 10))
        return [*([each] for each in before), events]

    def _partition(self) -> list[Event]:
        """pgtorii loses contact with the primary, which goes on writing, and some standbys go on receiving."""
        events = [Event(0.5, self._pick(("cut_from_proxy", "cut_from_proxy", "freeze_postmaster")), "primary",
                        self._between(4, 8))]
        events += [Event(self._between(0, 4), self._pick(("cut_from_proxy", "cut_from_upstream", "cut_from_standby")),
                         each, self._between(2, 5)) for each in self._standbys() if self._random() < 0.3]
        if self._random() < 0.3:
            events.append(self._proxy_restart(self._between(2, 4)))
        return events + self._pick(([], [Event(0, "batch", "", 8)]))

    def _unseen_return(self) -> list[Event]:
        """A standby returns where pgtorii cannot see it, confirms commits, and fails together with the primary."""
        hidden = self._pick((self._standby(), self._standbys()[-1]))
        back = 1 + self._layout.settings["sr_check_period"] * self._between(1.5, 2.5)
        end = back + self._between(0.5, 1.5)
        return [Event(0, self._pick(("kill", "restart")), hidden, back), Event(back - 0.5, "cut_from_proxy", hidden, 6),
                *(self._lag(back - self._between(0, 0.3), each, 3) for each in self._standbys() if each != hidden),
                *(Event(end, "kill", each, self._between(4, 5)) for each in (hidden, "primary"))]

    def _unconfirmed_commits(self) -> list[Event]:
        at = self._between(1, 4)
        return [*(self._lag(0, each, at + 1) for each in self._standbys()), Event(at, "kill", "primary", 3)]

    def _archive_backlog(self) -> list[Event]:
        at = self._between(1.5, 2.5)
        return [Event(0, "break_archive", "primary", at), Event(at, "kill", "primary", 3, "stays down"),
                *(self._lag(at - 0.5, each, 1) for each in self._standbys() if self._random() < 0.8)]

    def _invalid_slot(self) -> list[Event]:
        return [self._standby_fault(0, self._standby()), Event(0.3, "recycle_wal", "primary"),
                self._pick((self._outage(3, "primary"), Event(3, "switchover", self._standby())))]

    def _failover(self) -> list[Event]:
        at = self._between(0.5, 2.5)
        events = [self._standby_fault(self._between(0, 0.5), each) for each in self._standbys() if self._random() < 0.6]
        if self._random() < 0.3:
            events.append(self._proxy_restart(at + self._between(0, 0.3)))
        return [*events, self._outage(at, "primary")]

    def _best_standby_down(self) -> list[Event]:
        best, at = self._pick(("standby 1", self._standby())), self._between(1, 2.5)
        events = [self._lag(0, each, at + 2) for each in self._standbys() if each != best]
        if self._random() < 0.4:
            events.append(self._proxy_restart(at + self._between(0, 1)))
        if self._random() < 0.35:
            events.append(Event(at + 2, "switchover", self._standby()))
        return [*events, self._outage(at - self._between(0, 0.5), best),
                Event(at, "kill", "primary", self._between(3, 5), self._pick(("", "stays down")))]

    def _split_brain(self) -> list[Event]:
        at = self._between(1, 4)
        later = self._pick(([self._outage(at, "primary")], [self._outage(at, "primary")], [self._proxy_restart(at)],
                            [Event(0, "kill_proxy", "all", 2, self._pick(("", "-D")))], self._everything_off(at)))
        return [self._stray_promotion(0.2, self._standby()), *later]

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
        return events + self._pick(([], [], [self._standby_fault(0, self._standby())], [self._outage(at, "primary")],
                                    [self._outage(at, self._standby())], [self._proxy_restart(at)],
                                    [Event(at - 0.3, "freeze", "primary", self._pick((3, 12)))]))

    def _two_failovers(self) -> list[Event]:
        return [Event(0, "kill", "primary", self._between(2, 6)),
                self._outage(self._between(0.3, 3), "current primary")]

    def _permanent_loss(self) -> list[Event]:
        """Destroys the primary. No restart ends this outage, so the administrator often has to follow pgtorii's
        hint."""
        at, best = self._between(1.5, 2.5), self._pick(("standby 1", self._standby()))
        events = [self._lag(0, each, at + 0.5) for each in self._standbys() if each != best]
        choices = [self._stray_promotion(0, best), Event(0, "disconnect", best, at + 0.5, "2 MB")]
        if self._layout.backends > 2:
            choices += [Event(at, "destroy", best)] * 4
        return [*events, self._pick(choices), Event(at, "destroy", "primary")]

    def _unrelated_faults(self) -> list[Event]:
        return [self._any_event() for _ in range(3)]

# SPDX-License-Identifier: Apache-2.0
"""The places where a client can look for a daemon, in a cycle. It does no I/O."""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

#: A socket address: the path of a Unix socket, or an IP address and a port.
Peer = bytes | tuple[Any, ...]

_MAX_PEERS = 64  # of one host name


class Candidate(NamedTuple):
    """A configured address, and one of the socket addresses behind it."""

    address: str
    peer: Peer | None = None  #: None stands for the first.


class Candidates:
    def __init__(self, addresses: Sequence[str]) -> None:
        self._peers: dict[str, list[Peer]] = {address: [] for address in addresses}
        #: Where a new session or call goes.
        self.preferred = Candidate(addresses[0])

    def __len__(self) -> int:
        """A name counts once until it is resolved."""
        return sum(len(peers) or 1 for peers in self._peers.values())

    def resolved(self, address: str, peers: Iterable[Peer]) -> None:
        """Known peers keep their order, because name servers rotate their responses. Any thread may call it."""
        found = dict.fromkeys(peers)
        known = dict.fromkeys(peer for peer in self._peers[address] if peer in found)
        self._peers[address] = list(known | found)[:_MAX_PEERS]

    def peers_from(self, candidate: Candidate) -> list[Peer]:
        """The candidate's peer and the later ones of its address, or all of them if the name has lost that peer."""
        peers = self._peers[candidate.address]
        return peers[peers.index(candidate.peer) :] if candidate.peer in peers else peers

    def after(self, candidate: Candidate) -> Candidate:
        if later := self.peers_from(candidate)[1:]:
            return Candidate(candidate.address, later[0])
        addresses = list(self._peers)
        return Candidate(addresses[(addresses.index(candidate.address) + 1) % len(addresses)])

    def reached(self, dialed: Candidate, peer: Peer) -> None:
        """Notes which peer accepted the connection."""
        if self._place(dialed) == self._place(self.preferred):
            self.preferred = Candidate(dialed.address, peer)

    def avoid(self, candidate: Candidate) -> None:
        """Prefers the next one, unless another connection's failure has already moved the preference."""
        if self._place(candidate) == self._place(self.preferred):
            self.preferred = self.after(candidate)

    def _place(self, candidate: Candidate) -> tuple[str, list[Peer]]:
        return candidate.address, self.peers_from(candidate)[:1]

"""Creates users and tokens, and records which of their credentials the program accepts."""

from dataclasses import dataclass, field

from nodes import ADMIN_PASSWORD, Cluster, RecordError

# The exit code of a command without a valid login.
DENIED = 2


@dataclass
class Accounts:
    cluster: Cluster
    # Tokens without an end of their lifetime, by name.
    tokens: dict[str, str] = field(default_factory=dict)
    # Pairs of a user and a present or former password.
    passwords: list[tuple[str, str]] = field(default_factory=lambda: [("admin", ADMIN_PASSWORD)])

    def create_token(self, name: str, *flags: str, session: str | None = None) -> None:
        self.tokens[name] = self.cluster.ring("token", "create", name, *flags, token=session)

    def create_user(self, name: str) -> None:
        """Creates a user with a token, changes the password, and revokes a second token. Format 3 revokes both."""
        first = f"first-password-of-{name}"
        second = f"second-password-of-{name}"
        self.cluster.ring("user", "create", "-u", name, "-p", first, "-r", "admin")
        session = self.cluster.log_in(name, first)
        for token in (f"{name}-kept", f"{name}-revoked"):
            self.create_token(token, "-s", "deployments:read", "-n", "test", session=session)
        self.cluster.ring("token", "revoke", f"{name}-revoked", "--yes", token=session)
        self.cluster.ring("user", "update", name, "-p", second)
        self.passwords += [(name, first), (name, second)]

    def is_accepted(self, *arguments: str, token: str) -> bool:
        done = self.cluster.try_ring(*arguments, token=token)
        if done.returncode not in (0, DENIED):
            raise RecordError(f"ring {arguments[0]} has ended with {done.returncode}: {done.stderr}")
        return done.returncode == 0

    def try_tokens(self) -> list[dict[str, object]]:
        return [
            {"name": name, "token": token, "is_accepted": self.is_accepted("deployment", "list", "-n", "test", token=token)}
            for name, token in self.tokens.items()
        ]

    def try_passwords(self) -> list[dict[str, object]]:
        return [
            {"user": user, "password": password, "is_accepted": self.is_accepted("login", "-u", user, "-p", password, token="")}
            for user, password in self.passwords
        ]

package journal

import (
	"cmp"
	"context"
	"os"
	"os/user"
	"slices"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

const acceptLossKind = "accept-loss"

// isOperatorEvent reports whether an event records a change that needs direct access to the catalog.
func isOperatorEvent(kind, subject string) bool {
	switch kind {
	case acceptLossKind, catalog.AuditLoss, "dismissed":
		return true
	}
	return slices.Contains(streambatch.SettingKinds(), kind) || (kind == "lost-commits" && subject == "dismissed")
}

// LocalUserPrefix marks a name that nothing has verified.
const LocalUserPrefix = "local user "

// LocalUser names the principal of a change that no server has authenticated: this process's account and host.
func LocalUser() string { return LocalUserPrefix + printable.Name(LocalAccount()) }

// LocalAccount returns NAME@HOST.
func LocalAccount() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = cmp.Or(u.Username, name)
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return name
}

// Audit also journals the event of an operator's change, and adds the LocalUser. Call it in the change's Batch.
func (c *journaled) Audit(ctx context.Context, kind, subject, detail string) error {
	if !isOperatorEvent(kind, subject) {
		return c.j.cat.Audit(ctx, kind, subject, detail)
	}
	return NewRecorder(c).Record(ctx, []catalog.AuditRow{{Kind: kind, Subject: subject, Detail: detail + "; requested by " + LocalUser()}})
}

// recordLoss journals the event that the catalog has stored with an accepted loss, and adds who accepted it.
func (c *journaled) recordLoss(ctx context.Context, key, stream string) error {
	detail := "rows marked lost"
	if stream == "" {
		detail = "void slot " + key + " marked lost"
	}
	if err := c.Audit(ctx, acceptLossKind, stream, detail); err != nil {
		return err
	}
	recent, err := recentEvents(ctx, c.j.cat)
	if err != nil {
		return err
	}
	losses := slices.DeleteFunc(recent, func(e Event) bool { return e.Kind != catalog.AuditLoss || e.Subject != key })
	// The losses go first, as in the catalog, because a rebuild keeps the order of events with equal times.
	stored := func() ([]Event, error) { return losses, nil }
	_, err = change(ctx, c.j, stored, func(b *batch, losses []Event) { b.events = slices.Concat(losses, b.events) })
	return err
}

package undelete

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/backup"
)

const originPrefix = "undelete"

// origin is what a copy is made from. The name and the request are digests. The zero value is none.
type origin struct{ snapshot, name, request string }

func (o origin) String() string {
	return strings.Join([]string{originPrefix, o.snapshot, o.name, o.request}, ":")
}

func parseOrigin(text string) (origin, bool) {
	parts := strings.Split(text, ":")
	if len(parts) != 4 || parts[0] != originPrefix || slices.Contains(parts, "") {
		return origin{}, false
	}
	return origin{parts[1], parts[2], parts[3]}, true
}

func digest(text string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(text))) }

// originIn returns the origin of this request's copy from a snapshot.
func (j *job) originIn(snapshot string) origin {
	request := cmp.Or(j.Choice.ID, j.Choice.AtText, j.Choice.At.UTC().String())
	return origin{snapshot, digest(j.Name), digest(request)}
}

// choose returns the origin of this run. It must agree with that of a copy that the target already has.
func (j *job) choose(ctx context.Context, earlier origin, resuming bool) (origin, error) {
	wanted := j.originIn(earlier.snapshot)
	if resuming && wanted == earlier {
		return earlier, nil
	}
	m, err := j.Backup.Choose(ctx, j.Choice)
	if err != nil {
		return origin{}, err
	}
	wanted.snapshot = m.ID
	switch {
	case earlier == origin{}:
		return wanted, nil
	case earlier.name != wanted.name:
		return origin{}, j.inUse("was restored from another name")
	case earlier.snapshot != wanted.snapshot:
		return origin{}, j.inUse("is a copy from --snapshot " + earlier.snapshot)
	}
	return earlier, nil
}

func (j *job) inUse(reason string) error {
	return fmt.Errorf("%w: %q in the running deployment %s; choose another name with --as. To reuse this name, stop its clients and delete it, which permanently deletes its current rows", ErrTargetInUse, j.As, reason)
}

func nothingToRestore(from origin, reason string) error {
	return fmt.Errorf("%w: in snapshot %s, %s; if that is from after the mistake, choose an earlier time with --at (see strandline events and strandline backup list)", ErrNothingToRestore, from.snapshot, reason)
}

func (j *job) load(ctx context.Context, from origin) (*backup.Manifest, error) {
	m, err := j.Backup.Choose(ctx, backup.Choice{ID: from.snapshot})
	if errors.Is(err, backup.ErrNoSnapshot) {
		absent := j.inUse(fmt.Sprintf("is an unfinished copy from snapshot %s, which this backup does not have", from.snapshot))
		return nil, j.Backup.ExplainFailure(ctx, from.snapshot, absent)
	}
	if err != nil {
		return nil, err
	}
	j.step("Reading snapshot %s. %s", describe(m.Entry()), j.Backup.PruneAdvice(ctx, m.ID))
	return m, nil
}

// probe reports whether a snapshot has the topic or stream.
type probe func(context.Context, *backup.Manifest) (bool, error)

// suggestSnapshot returns the error for a snapshot that lacks the name. It tries the others in turn,
// because a name can be deleted and created many times.
func (j *job) suggestSnapshot(ctx context.Context, chosen *backup.Manifest, has probe) error {
	absent := fmt.Errorf("%w %s", ErrNotInSnapshot, describe(chosen.Entry()))
	entries, err := j.Backup.Entries(ctx)
	if err != nil {
		return fmt.Errorf("%w, and listing the others failed: %w", absent, err)
	}
	entries = slices.DeleteFunc(entries, func(e backup.Entry) bool { return e.ID == chosen.ID })
	j.step("That snapshot lacks %q. Searching %s, newest first.", j.Name, printable.Count(len(entries), "other snapshot"))
	for i, e := range slices.Backward(entries) {
		j.step("Searching snapshot %s (%d of %d).", e.ID, len(entries)-i, len(entries))
		found := false
		m, err := j.Backup.Choose(ctx, backup.Choice{ID: e.ID})
		if err == nil {
			found, err = has(ctx, m)
		}
		switch {
		case errors.Is(err, backup.ErrNoSnapshot), errors.Is(err, backup.ErrPruned):
		case errors.Is(err, backup.ErrDamaged):
			j.warn("skipped snapshot %s: %v", e.ID, err)
		case err != nil:
			return fmt.Errorf("%w, and the search stopped at %s: %w; choose a time before the delete with --at", absent, e.ID, err)
		case found:
			return fmt.Errorf("%w; the newest snapshot that has it is %s: run this with --snapshot %s and without --at", absent, describe(e), e.ID)
		}
	}
	return fmt.Errorf("%w, or in any other readable one; check the name, and whether it needs --topic, --stream or --prefix", absent)
}

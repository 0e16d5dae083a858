package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/objstore"
)

// The fields of objstore.Settings, as they stand in Unknown.
const (
	fieldVersioning = "Versioning"
	fieldLock       = "ObjectLock"
	fieldExpiry     = "Expiry"
	fieldAborts     = "AbortsAfter"
	fieldSoftDelete = "SoftDelete"
	fieldDefect     = "Defect"
)

// LifecycleExpiryCheck names the check for rules that delete or archive objects.
const LifecycleExpiryCheck = "lifecycle-expiry"

const knownDefectsCheck = "known-defects"

func settingsChecks() []check {
	return []check{
		{
			name: knownDefectsCheck, run: knownDefects,
			proves: "the store is not a version or kind of bucket with known defects",
			breaks: "acknowledged rows can be lost, or deleted data can remain",
		},
		{
			name: "versioning", needs: []string{actVersioning}, run: versioning,
			proves: "bucket versioning is off",
			breaks: "deletes do not free storage: every object written with versioning enabled is still billed",
		},
		{
			name: "object-lock", needs: []string{actLock}, run: objectLock,
			proves: "the bucket has no object lock or retention policy",
			breaks: "deletes are rejected or only hide a version, so no storage is freed",
		},
		{
			name: "soft-delete", run: softDelete,
			proves: "the bucket does not keep deleted objects for recovery",
			breaks: "deleted data stays recoverable, and is billed, past the deletion deadline",
		},
		{
			name: LifecycleExpiryCheck, needs: []string{actLifecycle}, run: lifecycleExpiry,
			proves: "no lifecycle rule expires or archives Strandline's objects",
			breaks: "live objects are deleted, or moved to a class that cannot be read",
		},
		{
			name: "abort-rule", needs: []string{actLifecycle}, run: abortRule,
			proves: "a lifecycle rule aborts unfinished uploads",
			breaks: "advice: abandoned uploads are billed while no auditor runs",
		},
	}
}

// answer is what the driver said of the bucket, and when.
type answer struct {
	asked         bool
	before, after time.Time // this machine's clock around the question
	settings      objstore.Settings
	err           error
}

// ask asks once.
func (s *session) ask(ctx context.Context) (objstore.Settings, error) {
	a := &s.settings
	if a.asked {
		return a.settings, a.err
	}
	a.before = s.opts.Clock()
	a.settings, a.err = s.d.Settings(ctx)
	a.after = s.opts.Clock()
	a.asked = a.err == nil
	s.d.remember(func() {
		for field, action := range map[string]string{fieldVersioning: actVersioning, fieldLock: actLock, fieldExpiry: actLifecycle} {
			unknown := a.settings.Unknown[field]
			if errors.Is(unknown, objstore.ErrUnsupported) {
				continue // a store without the setting: nothing was asked, or nothing denied
			}
			s.d.requests[opSettings]++
			s.d.allow(action, errors.Join(a.err, unknown))
		}
	})
	return a.settings, a.err
}

// opSettings counts the questions for the bucket's settings.
const opSettings objstore.Op = "settings"

// field asks, and ends for a field that is not known.
func (t *trial) field(ctx context.Context, name string) (objstore.Settings, error) {
	got, err := t.ask(ctx)
	if err != nil {
		return got, err
	}
	unknown := got.Unknown[name]
	if !errors.Is(unknown, objstore.ErrUnsupported) {
		return got, unknown
	}
	if advice := got.Advice[name]; advice != "" {
		return got, skips("could not be read, so check it yourself: %s", advice)
	}
	return got, skips("this store has no such setting")
}

// accepted: what the flag is there for. Otherwise it is in the way of running.
func (t *trial) accepted(what, advice string) error {
	if t.opts.AcceptVersioned {
		return lacks("%s; accepted by --accept-versioned", what)
	}
	return lies("%s; %s, or pass --accept-versioned", what, cmp.Or(advice, "use another bucket"))
}

// revealVersioning writes an object if the driver cannot read the setting, because some stores show
// it in the response to a write. If that write fails, the checks of writes report why.
func (s *session) revealVersioning(ctx context.Context) error {
	got, err := s.ask(ctx)
	unreadable := errors.Is(got.Unknown[fieldVersioning], objstore.ErrUnsupported) && got.Advice[fieldVersioning] != ""
	wouldBeKept := got.ObjectLock || got.SoftDelete > 0
	if err != nil || !unreadable || wouldBeKept || s.opts.ReadOnly {
		return err
	}
	if _, err := s.make(ctx, s.dir+"versioned", tenBytes); err == nil {
		s.settings.asked = false
	}
	return nil
}

func versioning(ctx context.Context, t *trial) error {
	if err := t.revealVersioning(ctx); err != nil {
		return err
	}
	got, err := t.field(ctx, fieldVersioning)
	if err != nil || got.Versioning == "" {
		return err
	}
	if got.Versioning == "Suspended" {
		return lacks("versioning is Suspended: new objects can be deleted, but versions written while it was enabled remain; expire noncurrent versions and delete markers with a lifecycle rule")
	}
	return t.accepted("versioning is "+got.Versioning, got.Advice[fieldVersioning])
}

func objectLock(ctx context.Context, t *trial) error {
	got, err := t.field(ctx, fieldLock)
	if err != nil || !got.ObjectLock {
		return err
	}
	return t.accepted("the bucket has "+cmp.Or(got.Retention, "an object lock"), got.Advice[fieldLock])
}

func softDelete(ctx context.Context, t *trial) error {
	got, err := t.field(ctx, fieldSoftDelete)
	if err != nil || got.SoftDelete == 0 {
		return err
	}
	return t.accepted(fmt.Sprintf("soft delete is on, with a %.3g-day period", got.SoftDelete.Hours()/24), got.Advice[fieldSoftDelete])
}

func knownDefects(ctx context.Context, t *trial) error {
	got, err := t.field(ctx, fieldDefect)
	if err != nil {
		return err
	}
	if got.Defect != "" {
		return lies("%s", got.Defect)
	}
	return nil
}

func lifecycleExpiry(ctx context.Context, t *trial) error {
	got, err := t.field(ctx, fieldExpiry)
	if err != nil {
		return err
	}
	rules, marked := got.RulesTaking(t.opts.Kept)
	if rules != "" {
		return lies("%s; remove it, or use a prefix that it does not cover", rules)
	}
	if marked != "" {
		return lacks("%s, but only with a tag or custom time; Strandline sets neither, so let no other program set them", marked)
	}
	return nil
}

func abortRule(ctx context.Context, t *trial) error {
	got, err := t.field(ctx, fieldAborts)
	if err != nil {
		return err
	}
	if got.AbortsAfter == 0 {
		return lacks("no rule: the auditor aborts uploads older than the orphan grace; %s", cmp.Or(got.Advice[fieldAborts], "add a 7-day rule as a fallback"))
	}
	t.detail = fmt.Sprintf("after %d days", int(got.AbortsAfter.Hours()/24))
	return nil
}

package auditor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// versioningEvery costs three requests per bucket, about half a cent per month on S3.
const versioningEvery = 10 * time.Minute

// versioning holds what is known of the buckets that keep deleted objects.
type versioning struct {
	checked time.Time   // guarded by Auditor.mu
	enabled bucketAlarm // unless the operator has accepted it
}

// watchVersioning checks the buckets if that is due. The same requests show their lifecycle rules
// and known defects.
func (a *Auditor) watchVersioning(ctx context.Context) {
	if !a.restsFrom(&a.versioning.checked, versioningEvery) {
		if _, err := a.checkVersioning(ctx); err != nil && !errors.Is(err, errVersioned) {
			a.Logger.Debug("could not check the buckets' versioning", "error", err)
		}
	}
}

var errVersioned = errors.New("deleted data stays in the bucket as old versions")

// checkVersioning fails if a bucket keeps deleted objects, or should be able to say and did not.
// caveats name the buckets that may keep them without that being an error.
func (a *Auditor) checkVersioning(ctx context.Context) (caveats []string, err error) {
	for _, class := range slices.Sorted(maps.Keys(a.Classes)) {
		for _, store := range a.Classes[class] {
			found, storeErr := a.checkVersions(ctx, store)
			if storeErr == nil && found.detail != "" {
				caveats = append(caveats, store.Name()+": "+found.detail)
			}
			err = errors.Join(err, storeErr)
		}
	}
	return caveats, err
}

// oldVersions is what a bucket does with deleted objects.
type oldVersions struct {
	kept   bool
	detail string // the setting that keeps them, or why some may remain anyway
}

func (a *Auditor) checkVersions(ctx context.Context, store *objstore.Store) (oldVersions, error) {
	bounded, cancel := context.WithTimeout(ctx, a.cfg.Lease/3)
	defer cancel()
	settings, err := store.Driver().Settings(bounded)
	if err == nil {
		a.checkUnsafe(ctx, store.Name(), settings)
	}
	kept, keeps := keptBy(settings)
	unchecked, unread := unreadSetting(settings)
	switch {
	case errors.Is(err, objstore.ErrUnsupported):
		return oldVersions{}, nil
	case err != nil:
		return a.unanswered(bounded, store, uncheckedVersioning, err)
	case !keeps && unread != nil:
		return a.unanswered(bounded, store, unchecked, unread)
	case !keeps:
		a.versioning.enabled.clear(store.Name())
		if settings.Versioning != "" {
			return oldVersions{detail: "versioning is suspended, and versions written while it was enabled remain until you remove them"}, nil
		}
		return oldVersions{}, nil
	case a.cfg.AcceptVersioned:
		return oldVersions{kept: true, detail: kept.caveat}, nil
	}
	err = fmt.Errorf("%s has %s: %w; %s, or pass --accept-versioned", store.Name(), kept.setting, errVersioned, kept.fix)
	a.alarmVersioned(ctx, store.Name(), err)
	return oldVersions{kept: true, detail: fmt.Sprintf("it has %s, so %v; %s", kept.setting, errVersioned, kept.fix)}, err
}

// unanswered tells credentials that may never read the setting from a failure that will pass.
func (a *Auditor) unanswered(ctx context.Context, store *objstore.Store, unchecked string, cause error) (oldVersions, error) {
	if !a.versioning.enabled.has(store.Name()) && isPermanent(cause) {
		// A revoked key is denied too, but cannot read objects either.
		if _, err := store.Head(ctx, segment.StampKey()); err == nil {
			return oldVersions{detail: unchecked}, nil
		}
	}
	return oldVersions{}, fmt.Errorf("check the versioning of %s: %w", store.Name(), cause)
}

func (a *Auditor) alarmVersioned(ctx context.Context, name string, cause error) {
	err := a.versioning.enabled.raise(ctx, name, a.Clock(), func(ctx context.Context) error {
		a.Logger.Error("the bucket keeps deleted data; purges do not complete", "store", name, "error", cause)
		return a.Catalog.Audit(ctx, "versioning", name, cause.Error())
	})
	if err != nil {
		a.Logger.Warn("could not record the versioning alarm", "error", err)
	}
}

// reportPurged logs finished purges, and records an event if a bucket may still hold their rows.
// Neither has the names, which the purge has just erased.
func (a *Auditor) reportPurged(ctx context.Context, streams int, caveats []string) error {
	if streams == 0 {
		return nil
	}
	caveat := strings.Join(caveats, "; ")
	if caveat == "" {
		a.Logger.Info("purge complete", "streams", streams)
		return nil
	}
	a.Logger.Warn("purge complete, but the bucket may keep old versions", "streams", streams, "detail", caveat)
	if streams > 1 {
		caveat = fmt.Sprintf("also for %s: %s", printable.Count(streams-1, "other stream"), caveat)
	}
	return a.Catalog.Audit(ctx, "purge-versions", purgedName, caveat)
}

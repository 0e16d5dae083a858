package azurestore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/strandline/strandline/objstore"
)

const (
	opSettings objstore.Op = "settings"
	day                    = 24 * time.Hour
	// blockLifetime is how long Azure keeps uncommitted blocks.
	blockLifetime = 7 * day
)

// Settings reports lifecycle rules only if it can use the management API. The Blob API shows versioning
// only in the response to a write, so Versioning is as of this driver's latest one.
func (d *Driver) Settings(ctx context.Context) (objstore.Settings, error) {
	s := objstore.Settings{AbortsAfter: blockLifetime, Advice: advice(), Unknown: map[string]error{}}
	var err error
	s.Retention, s.Date, err = d.retention(ctx)
	s.ObjectLock = s.Retention != ""
	if errors.Is(err, objstore.ErrDenied) {
		s.Unknown["ObjectLock"] = needs("containers/read")
	} else if err != nil {
		return objstore.Settings{}, err
	}
	s.SoftDelete, err = d.softDelete(ctx)
	if errors.Is(err, objstore.ErrDenied) {
		err = needs("read")
	}
	if err != nil {
		s.Unknown["SoftDelete"] = err
	}
	s.Expiry, err = d.expiry(ctx)
	if err != nil {
		s.Unknown["Expiry"] = err
	}
	switch versioned := d.versioned.Load(); {
	case versioned == nil:
		s.Unknown["Versioning"] = failure(opSettings, "", objstore.ErrUnsupported, errors.New("the Blob API shows versioning only after a write"))
	case *versioned:
		s.Versioning = "Enabled"
	}
	return s, nil
}

func needs(action string) error {
	return failure(opSettings, "", objstore.ErrDenied, fmt.Errorf("allow Microsoft.Storage/storageAccounts/blobServices/%s, or use an account SAS", action))
}

func advice() map[string]string {
	const update = "az storage account blob-service-properties update"
	return map[string]string{
		"Versioning": "turn versioning off (" + update + " --enable-versioning false) and delete previous versions",
		"SoftDelete": "turn blob soft delete off (" + update + " --enable-delete-retention false)",
		"ObjectLock": "use a container without immutability policies and legal holds",
		"Expiry":     "no rule may delete or archive these blobs (az storage account management-policy show); with a workload identity, add resource= to the URL to have this checked",
	}
}

// retention describes what makes the container's blobs immutable, and returns the store's time.
func (d *Driver) retention(ctx context.Context) (string, time.Time, error) {
	ctx, r := newRequest(ctx, opSettings, "")
	got, err := d.container.GetProperties(ctx, nil)
	date, _ := http.ParseTime(r.Header().Get("Date")) // the zero time means unknown
	switch {
	case value(got.HasLegalHold):
		return "a legal hold", date, nil
	case value(got.HasImmutabilityPolicy):
		return "a time-based retention policy", date, nil
	case value(got.IsImmutableStorageWithVersioningEnabled):
		return "version-level immutability", date, nil
	}
	return "", date, r.acknowledged(err)
}

func (d *Driver) softDelete(ctx context.Context) (time.Duration, error) {
	ctx, r := newRequest(ctx, opSettings, "")
	r.KeepBody = true
	got, err := d.account.GetProperties(ctx, nil)
	if err := r.document("StorageServiceProperties", err); err != nil {
		return 0, err
	}
	kept := value(got.DeleteRetentionPolicy)
	if !value(kept.Enabled) {
		return 0, nil
	}
	return time.Duration(max(value(kept.Days), 1)) * day, nil
}

package gcsstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	day          = 24 * time.Hour
	bucketFields = "kind,versioning,softDeletePolicy,retentionPolicy,defaultEventBasedHold,objectRetention,hierarchicalNamespace,lifecycle"
)

// bucket is the API's description of a bucket. It omits what is not configured.
type bucket struct {
	Kind             string
	Versioning       struct{ Enabled bool }
	SoftDeletePolicy struct {
		RetentionDurationSeconds uint32 `json:",string"`
	}
	RetentionPolicy struct {
		RetentionPeriod uint32 `json:",string"` // seconds, up to 100 years
		IsLocked        bool
	}
	DefaultEventBasedHold bool
	ObjectRetention       struct{ Mode string }
	HierarchicalNamespace struct{ Enabled bool }
	Lifecycle             struct{ Rule []lifecycleRule }
}

func (b *bucket) validate() error {
	if b.Kind != "storage#bucket" {
		return errors.New("it does not describe a bucket")
	}
	return nil
}

// Settings reads the bucket's configuration, which needs storage.buckets.get. It does not see holds
// on single objects; deleting such an object fails with ErrDenied.
func (d *Driver) Settings(ctx context.Context) (objstore.Settings, error) {
	var b bucket
	c := call{op: s3wire.OpSettings, key: "the bucket's settings"}
	header, err := d.sendFor(ctx, c, request{path: d.bucketPath(), query: url.Values{"fields": {bucketFields}}}, &b)
	if r := refusalWith(err, http.StatusForbidden); r != nil && !r.throttled() {
		r.Hint = "grant storage.buckets.get"
		unknown := map[string]error{"Versioning": err, "ObjectLock": err, "SoftDelete": err, "Expiry": err, "AbortsAfter": err, "Defect": err}
		return objstore.Settings{Date: dateOf(r.header), Unknown: unknown}, nil
	}
	if err != nil {
		return objstore.Settings{}, err
	}
	settings := b.settings(d.space)
	settings.Date = dateOf(header)
	return settings, nil
}

func dateOf(header http.Header) time.Time {
	date, _ := http.ParseTime(header.Get("Date")) // the zero time means unknown
	return date
}

func (b *bucket) settings(space s3wire.Space) objstore.Settings {
	update := "run gcloud storage buckets update gs://" + space.Bucket
	s := objstore.Settings{
		SoftDelete: time.Duration(b.SoftDeletePolicy.RetentionDurationSeconds) * time.Second,
		Advice: map[string]string{
			"Versioning":  update + " --no-versioning",
			"SoftDelete":  update + " --clear-soft-delete",
			"AbortsAfter": fmt.Sprintf("as a fallback, add a rule that deletes objects under %q after 7 days", space.Full(uploadsDir)),
		},
	}
	if b.Versioning.Enabled {
		s.Versioning = "Enabled"
	}
	if b.HierarchicalNamespace.Enabled {
		s.Defect = "the bucket has a hierarchical namespace, whose empty folders keep the names of purged streams and slow listings; " +
			"use a bucket without one, and move an existing deployment there with strandline migrate-bucket"
	}
	s.Retention, s.Advice["ObjectLock"] = b.retention(update)
	s.ObjectLock = s.Retention != ""
	for i, rule := range b.Lifecycle.Rule {
		rule.addTo(&s, strconv.Itoa(i+1), space) // rules have no names
	}
	return s
}

// retention describes what can block deletes, and completes the command that removes it.
func (b *bucket) retention(update string) (description, advice string) {
	var found []string
	if seconds := b.RetentionPolicy.RetentionPeriod; seconds > 0 {
		found = append(found, fmt.Sprintf("a %.5g-day retention policy", float64(seconds)/day.Seconds()))
		update += " --clear-retention-period"
	}
	if b.DefaultEventBasedHold {
		found = append(found, "a default event-based hold")
		update += " --no-default-event-based-hold"
	}
	retainsObjects := b.ObjectRetention.Mode == "Enabled"
	if retainsObjects {
		found = append(found, "object retention")
	}
	if retainsObjects || b.RetentionPolicy.IsLocked { // neither can be undone
		update = "use another bucket"
	}
	return strings.Join(found, " and "), update
}

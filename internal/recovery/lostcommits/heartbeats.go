package lostcommits

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	// sendAttempts allows for a late heartbeat and a deletion by a peer during one Send.
	sendAttempts = 3
	// overdueAfter exceeds the interval of heartbeats on a slow database.
	overdueAfter = 5 * time.Second
)

// Beat is a heartbeat that the database has acknowledged.
type Beat struct {
	Key     string
	Version int64
	Time    time.Time // by the catalog's clock
}

func beatOf(r catalog.StateRecord) *Beat {
	return &Beat{Key: r.Key, Version: r.Version, Time: r.Updated}
}

// Heartbeats writes one writer's heartbeats, and reports a loss if the database lacks one that it has
// acknowledged. Commits are replicated in order, so that reveals the loss of any earlier commit.
//
// Only this writer puts its record, so an older version proves a loss. A newer one is a heartbeat
// whose outcome was unknown. A missing record proves nothing: peers and rebuilds delete records.
//
// Calls of Send must not overlap. The other methods are safe for concurrent use.
type Heartbeats struct {
	cat    catalog.Catalog
	writer string
	log    *slog.Logger

	last      atomic.Pointer[Beat]
	succeeded atomic.Pointer[time.Time] // when the latest Send returned; nil if it failed
}

// NewHeartbeats returns the heartbeats of the named writer, which has sent none yet.
func NewHeartbeats(cat catalog.Catalog, writer string, log *slog.Logger) *Heartbeats {
	return &Heartbeats{cat: cat, writer: writer, log: log}
}

// Resume makes the first Send check a heartbeat of the writer's previous run, which may be nil.
func (h *Heartbeats) Resume(previous *Beat) { h.last.Store(previous) }

// Last returns the latest acknowledged heartbeat, or nil.
func (h *Heartbeats) Last() *Beat { return h.last.Load() }

// Send puts or deletes the writer's record. It uses a compare-and-set, so it never overwrites
// evidence that is not reported yet, and it needs no other query while heartbeats succeed.
func (h *Heartbeats) Send(ctx context.Context, change catalog.StateChange) error {
	return statetable.RetryPolicy{Attempts: sendAttempts}.Run(ctx, func() error {
		if err := h.send(ctx, change); err != nil {
			h.succeeded.Store(nil)
			return err
		}
		h.succeeded.Store(new(time.Now()))
		return nil
	})
}

func (h *Heartbeats) send(ctx context.Context, change catalog.StateChange) (err error) {
	if change.Expect, err = h.replaceableVersion(ctx, change.Key); err != nil {
		return err
	}
	stored, err := h.cat.UpdateState(ctx, change)
	if err == nil && !change.Delete {
		h.last.Store(beatOf(stored[0]))
	}
	return err
}

// replaceableVersion returns the version of the record that the next heartbeat may replace.
func (h *Heartbeats) replaceableVersion(ctx context.Context, key string) (int64, error) {
	last := h.last.Load()
	if last == nil || last.Key != key {
		return catalog.AnyVersion, h.Compare(ctx) // this run has no acknowledged heartbeat yet
	}
	if h.succeeded.Load() != nil {
		return last.Version, nil
	}
	return h.compare(ctx, last)
}

// Compare reports a loss if the database lacks the latest acknowledged heartbeat. It costs one
// query, or none if there is no such heartbeat.
func (h *Heartbeats) Compare(ctx context.Context) error {
	last := h.last.Load()
	if last == nil {
		return nil
	}
	_, err := h.compare(ctx, last)
	return err
}

// CompareIfOverdue is Compare for frequent callers. It does nothing while heartbeats succeed.
func (h *Heartbeats) CompareIfOverdue(ctx context.Context) error {
	if at := h.succeeded.Load(); at != nil && time.Since(*at) < overdueAfter {
		return nil
	}
	return h.Compare(ctx)
}

// compare returns the record's stored version, or 0, after reporting any loss.
func (h *Heartbeats) compare(ctx context.Context, last *Beat) (int64, error) {
	stored, older, err := h.read(ctx, last)
	if err != nil || !older {
		return stored.Version, err
	}
	// The read may have reached a standby that was still replaying. One that accepts a write has finished.
	if err := statetable.Confirm(ctx, h.cat); err != nil {
		return 0, err
	}
	if stored, older, err = h.read(ctx, last); err != nil || !older {
		return stored.Version, err
	}
	detail := fmt.Sprintf("writer %s found that the catalog lacked its heartbeats after %s, up to at least %s; records, offset commits and other changes from that period may be lost",
		h.writer, stored.Updated.UTC().Format(time.RFC3339), last.Time.UTC().Format(time.RFC3339))
	h.log.Error(LogMessage, "detail", detail)
	if err := Report(ctx, h.cat, detail); err != nil {
		return 0, err
	}
	h.last.CompareAndSwap(last, beatOf(stored))
	return stored.Version, nil
}

func (h *Heartbeats) read(ctx context.Context, last *Beat) (_ catalog.StateRecord, older bool, _ error) {
	stored, err := h.cat.GetState(ctx, last.Key)
	if errors.Is(err, catalog.ErrNotFound) {
		return catalog.StateRecord{}, false, nil
	}
	if err != nil {
		return stored, false, fmt.Errorf("check that the catalog has the writer's last heartbeat: %w", err)
	}
	return stored, stored.Version < last.Version, nil
}

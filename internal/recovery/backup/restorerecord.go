package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	restoreRecordVersion = 1
	// maxRestoreRecordBytes leaves room for a long list of skipped objects.
	maxRestoreRecordBytes = 256 << 20
	// copiedMark is Stamp.Rebuilding between the copy and the rebuild. No process starts on such a bucket.
	copiedMark = "restore"
)

// restoreRecord is stored under rebuild.RestoreKey. It shows that the target's objects are this restore's.
type restoreRecord struct {
	Version    int               `json:"version"`
	Snapshot   Moment            `json:"snapshot"`
	Deployment segment.UUID      `json:"deployment"` // of the result
	Buckets    []string          `json:"buckets"`    // each CLASS=URL
	Choice     string            `json:"choice"`
	Filter     Filter            `json:"filter"`
	Skipped    []rebuild.Damaged `json:"skipped,omitempty"`

	IncludeUnsearched bool `json:"include_unsearched,omitempty"`
}

func (r *restoreRecord) bucketURLs() (urls []string) {
	for _, bucket := range r.Buckets {
		_, url, _ := strings.Cut(bucket, "=")
		urls = append(urls, url)
	}
	return urls
}

// restoreStage is how far a restore has come, by the target's deployment ID object.
type restoreStage int

const (
	stageCopying restoreStage = iota
	stageCopied
	stageRebuilding
	stageRebuilt
)

// text is the same for each run of one command.
func (c Choice) text() string {
	return cmp.Or(c.ID, c.AtText, c.At.UTC().Format(time.RFC3339Nano))
}

// buckets yields each class and bucket of the target in a fixed order, with home last.
func (r *restore) buckets(yield func(string, *objstore.Store) bool) {
	for _, class := range slices.Sorted(maps.Keys(r.target.Classes)) {
		for _, store := range r.target.Classes[class] {
			if store != r.home && !yield(class, store) {
				return
			}
		}
	}
	yield(string(segment.ClassStandard), r.home)
}

func (r *restore) bucketNames() (names []string) {
	for class, store := range r.buckets {
		names = append(names, class+"="+store.Name())
	}
	return names
}

func (r *restore) newRecord(m *Manifest) restoreRecord {
	deployment := m.Deployment
	if !r.KeepID {
		deployment = r.target.NewID() // neither catalog will accept the other's bucket
	}
	return restoreRecord{
		Version: restoreRecordVersion, Snapshot: m.Moment(), Deployment: deployment,
		Buckets: r.bucketNames(), Choice: r.Choice.text(), Filter: r.Filter, IncludeUnsearched: r.IncludeUnsearched,
	}
}

// readRecord finds an interrupted restore.
func (r *restore) readRecord(ctx context.Context) error {
	body, info, err := r.home.ReadAll(ctx, rebuild.RestoreKey, maxRestoreRecordBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for an unfinished restore in %s: %w", r.home.Name(), err)
	}
	err = json.Unmarshal(body, &r.record)
	if err != nil || r.record.Version != restoreRecordVersion || r.record.Snapshot.ID == "" {
		return fmt.Errorf("%w: %s in %s is corrupt or from a newer strandline; choose an empty prefix", ErrTargetInUse, rebuild.RestoreKey, r.home.Name())
	}
	r.recordETag, r.result.Resumed = info.ETag, true
	flags, err := r.changedFlags(ctx)
	if err != nil || flags == "" {
		return err
	}
	return fmt.Errorf("%w: %s holds an unfinished restore with other options; continue it with %s, or choose an empty prefix", ErrTargetInUse, r.home.Name(), flags)
}

// changedFlags describes the interrupted restore where it differs from this one.
func (r *restore) changedFlags(ctx context.Context) (string, error) {
	was := &r.record
	keptID := was.Deployment == was.Snapshot.Deployment
	switch {
	case keptID != r.KeepID:
		return fmt.Sprintf("--keep-id=%t", keptID), nil
	case was.IncludeUnsearched != r.IncludeUnsearched:
		return fmt.Sprintf("--include-unsearched=%t", was.IncludeUnsearched), nil
	case !slices.Equal(was.Buckets, r.bucketNames()):
		return fmt.Sprintf("the same --store (%q)", was.Buckets), nil
	case !slices.Equal(was.Filter.Prefixes, r.Filter.Prefixes), !slices.Equal(was.Filter.Streams, r.Filter.Streams):
		return fmt.Sprintf("the same --only (%s)", printable.List(was.Filter.Prefixes)), nil
	case was.Choice == r.Choice.text(), was.Snapshot.ID == r.Choice.ID:
		return "", nil
	}
	m, err := r.from.Choose(ctx, r.Choice)
	if err != nil || m.ID == was.Snapshot.ID {
		return "", err
	}
	return "--snapshot " + was.Snapshot.ID, nil
}

func (r *restore) writeRecord(ctx context.Context) error {
	body, err := json.Marshal(&r.record)
	if err != nil {
		return err
	}
	info, err := r.home.PutIfMatch(ctx, rebuild.RestoreKey, body, r.recordETag)
	if errors.Is(err, objstore.ErrExists) || errors.Is(err, objstore.ErrPrecondition) {
		return fmt.Errorf("%w: another restore is writing to %s; let it finish", ErrTargetInUse, r.home.Name())
	}
	if err != nil {
		return fmt.Errorf("write to %s: %w", r.home.Name(), err)
	}
	r.recordETag = info.ETag
	return nil
}

// deleteRecord does not fail the restore because that would lose the rebuild's report.
func (r *restore) deleteRecord(ctx context.Context) error {
	err := deleteKeys(ctx, r.home, []string{rebuild.LostTrimsKey, rebuild.CurrentCatalogKey, rebuild.ErasuresKey})
	if err == nil {
		err = deleteKeys(ctx, r.home, []string{rebuild.RestoreKey})
	}
	if err != nil {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("The restore is complete, but left %s behind (%v). Run the same command again to delete it.", rebuild.RestoreKey, err))
	}
	return nil
}

func (r *restore) readStage(ctx context.Context) error {
	stamp, _, found, err := check.Stamp(ctx, r.home)
	switch {
	case err != nil:
		return err
	case !found:
		r.stage = stageCopying
	case stamp.Deployment != r.record.Deployment:
		return fmt.Errorf("%w: %s already holds deployment %s, and a restore overwrites nothing; choose an empty prefix for --store, or a new --dir",
			ErrTargetInUse, r.home.Name(), stamp.Deployment)
	case stamp.Rebuilding == copiedMark:
		r.stage = stageCopied
	case stamp.Rebuilding != "":
		r.stage = stageRebuilding
	default:
		r.stage = stageRebuilt
	}
	return nil
}

// markCopied writes the deployment ID objects. The last one lets a rebuild start.
func (r *restore) markCopied(ctx context.Context) error {
	for class, store := range r.buckets {
		body, err := segment.EncodeStamp(segment.Stamp{Deployment: r.record.Deployment, Class: segment.Class(class), Generation: r.generation, Rebuilding: copiedMark})
		if err != nil {
			return err
		}
		if err := putUnlessExists(ctx, store, segment.StampKey(), body); err != nil {
			return err
		}
	}
	return nil
}

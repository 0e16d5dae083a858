package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// skippedFile lists the rows of a quarantined directory that salvage took for deleted.
const skippedFile = "skipped.json"

// These reasons are stored, and Salvaged recognises them by their text.
const (
	holdsQuarantined = "It holds quarantined rows. Run with its --dir: strandline salvage --all, then start and stop a writer on it."
	holdsSkipped     = "It holds rows that salvage skipped as deleted." // followed by skippedAdvice, or by that of 0.3.0
	skippedAdvice    = " Those that it listed with \"may have been\" can be live: salvage --include-deleted appends them. " +
		"To discard them, run with its --dir: strandline quarantine rm, then start and stop a writer on it."
)

var shardDirName = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9a-f]{8}$`)

// inspect judges a closed writer's directory by what is in it, whichever process wrote that.
// A mirrored row counts like a local one until it is in the bucket.
func inspect(ctx context.Context, cat catalog.Catalog, dir string) (Verdict, string) {
	unpublished, err := unpublishedRows(ctx, cat, dir)
	if unpublished > 0 {
		return Keep, fmt.Sprintf("It holds %s that may not be in the bucket. Start a writer on it.", printable.Count(unpublished, "row"))
	}
	quarantine, listErr := localtier.ListQuarantine(ctx, dir)
	var heldUntil string
	for _, q := range quarantine {
		switch {
		case q.Damage != "":
			return Keep, "It holds a damaged quarantine directory. Run with its --dir: strandline quarantine ls"
		case !q.Expires.IsZero() && !q.Salvaged:
			heldUntil = max(heldUntil, q.Expires.Format(time.RFC3339))
		case q.Provisional && !q.Salvaged:
			err = errors.Join(err, fmt.Errorf("%s awaits cleanup; start and stop a writer on the volume", q.Dir))
		case !q.Salvaged:
			return Keep, holdsQuarantined
		case hasSkippedRows(q.Dir):
			return Keep, holdsSkipped + skippedAdvice
		}
	}
	copies, copiesErr := os.ReadDir(filepath.Join(dir, lostrows.CopyDir))
	if len(copies) > 0 {
		return Keep, "It holds a copy of a damaged slot. Repair what strandline fsck reports, then run a writer on it for a minute."
	}
	if !errors.Is(copiesErr, fs.ErrNotExist) {
		err = errors.Join(err, copiesErr)
	}
	if err = errors.Join(err, listErr); err != nil {
		return Unknown, "Its writer could not check it: " + err.Error()
	}
	if heldUntil != "" {
		return Unknown, "It holds rows that were probably not acknowledged, until " + heldUntil + ". To check it after that, start and stop a writer on it."
	}
	return Safe, "Its writer stopped with every row in the bucket."
}

// unpublishedRows counts the rows in the shard directories of all epochs.
func unpublishedRows(ctx context.Context, cat catalog.Catalog, dir string) (rows uint64, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	chains, err := cat.Chains(ctx)
	if err != nil {
		return 0, err
	}
	registered := map[string]segment.Seq{}
	for i := range chains {
		registered[chains[i].Chain.String()] = chains[i].NextSeq
	}
	var errs []error
	for _, e := range entries {
		if shardDirName.MatchString(e.Name()) {
			n, err := unpublishedIn(ctx, filepath.Join(dir, e.Name()), registered[e.Name()])
			rows, errs = rows+n, append(errs, err)
		}
	}
	return rows, errors.Join(errs...)
}

// unpublishedIn needs both the directory's checkpoint and the catalog to cover a row. The catalog alone
// may have a new owner's rows at those positions, and the checkpoint alone would miss a slot that a rebuild lost.
func unpublishedIn(ctx context.Context, dir string, registered segment.Seq) (rows uint64, _ error) {
	if held, err := wal.Held(filepath.Join(dir, segment.LockFile)); held || err != nil {
		return 0, errors.Join(fmt.Errorf("%s may still be in use", dir), err)
	}
	log, err := wal.OpenReadOnly(ctx, dir, wal.Config{}, nil)
	if err != nil {
		return 0, err
	}
	checkpoint, _ := log.LastCheckpoint()
	for _, s := range log.Sealed() {
		if s.End().Compare(checkpoint) > 0 || s.Next > max(registered, 1) {
			rows += uint64(s.Next - s.Base)
		}
	}
	if st := log.State(); st.Open {
		rows += uint64(st.DurableNext - st.Start.Base)
	}
	return rows, nil
}

func hasSkippedRows(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, skippedFile))
	var streams map[string]json.RawMessage
	return !errors.Is(err, fs.ErrNotExist) && (json.Unmarshal(text, &streams) != nil || len(streams) > 0)
}

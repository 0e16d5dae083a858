package export

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

const partPrefix = "part-"

// checkpoint is the progress of one part.
type checkpoint struct {
	Export string `json:"export"` // the binding's ID
	Part   int    `json:"part"`
	// Nonce gives each version its own ETag.
	Nonce string `json:"nonce"`
	// Files, Rows and Cursor describe the confirmed files. Files is their highest number.
	Files   int64           `json:"files"`
	Rows    int64           `json:"rows"`
	Cursor  json.RawMessage `json:"cursor,omitempty"`
	Pending *commit         `json:"pending,omitempty"`
	Erased  erasedRows      `json:"erased,omitzero"`

	// The other fields are set only with partitioning.

	Last string `json:"last,omitempty"` // the name of the newest confirmed file
	// Staging has the folders of the next files, which a run may have staged but not committed.
	Staging []string        `json:"staging,omitempty"`
	Lost    int64           `json:"lost,omitempty"` // how many numbers up to Files have no file
	Partial []partialCommit `json:"partial,omitempty"`
}

func (c checkpoint) valid() bool {
	if c.Pending != nil && !c.Pending.valid() {
		return false
	}
	hasCursor := c.Files == 0 || len(c.Cursor) > 0
	return c.Export != "" && c.Part > 0 && c.Lost >= 0 && c.Files >= c.Lost && c.Rows >= c.Files-c.Lost && hasCursor
}

// ledger adds files to one part. After an error it must not be used to write again.
type ledger struct {
	to          Destination
	part        string // the start of its files' names
	format      Format
	partitionBy Partitioning
	state       checkpoint
	version     string
}

func partName(part, parts int) string { return fmt.Sprintf("%s%04d-of-%04d", partPrefix, part, parts) }

func (l *ledger) checkpointName() string { return stateDir + l.part + ".checkpoint" }

func (l *ledger) fileName(number int64) string {
	return fmt.Sprintf("%s-%08d.%s", l.part, number, l.format)
}

func (l *ledger) lastFile() string { return cmp.Or(l.state.Last, l.fileName(l.state.Files)) }

// nextFile returns the name of a commit's file, counting from 0.
func (l *ledger) nextFile(i int, folder string) string {
	return folder + l.fileName(l.state.Files+1+int64(i))
}

func openLedger(ctx context.Context, to Destination, b binding, part int) (_ *ledger, err error) {
	l := &ledger{to: to, part: partName(part, b.Parts), format: b.Format, partitionBy: b.PartitionBy}
	// The marker reveals a deleted checkpoint even after all data files were moved away.
	marker := stateDir + l.part + ".started"
	isLater := func(name string) bool {
		isData := !strings.HasPrefix(name, stateDir) && strings.HasPrefix(path.Base(name), l.part+"-")
		return name == marker || isData
	}
	l.state, l.version, err = readOrCreate(ctx, to, l.checkpointName(), isLater, func() (checkpoint, error) {
		return checkpoint{Export: b.ID, Part: part, Cursor: b.Start}, nil
	})
	if err != nil {
		return nil, err
	}
	if l.state.Export != b.ID || l.state.Part != part {
		return nil, damaged(l.checkpointName(), "belongs to another export or part")
	}
	if l.state.Files > 0 {
		return l, nil
	}
	_, err = to.write(ctx, marker, []byte(b.ID), "")
	if err != nil && !errors.Is(err, errChanged) {
		return nil, fmt.Errorf("write %s: %w", marker, err)
	}
	return l, nil
}

// save stores l.state. Any other process that has read an earlier version can no longer commit.
func (l *ledger) save(ctx context.Context) error {
	l.state.Nonce = rand.Text()
	version, err := writeRecord(ctx, l.to, l.checkpointName(), l.state, l.version)
	if errors.Is(err, errChanged) {
		return ErrBusy
	}
	if err != nil {
		return err
	}
	l.version = version
	return nil
}

// superseded reports whether another process is known to have replaced the checkpoint.
func (l *ledger) superseded(ctx context.Context) bool {
	stored, version, err := readRecord[checkpoint](ctx, l.to, l.checkpointName())
	return err == nil && version != l.version && stored.Nonce != l.state.Nonce
}

// checkNextIsFree detects a checkpoint that was replaced by an older copy.
func (l *ledger) checkNextIsFree(ctx context.Context) error {
	name := l.nextFile(0, "")
	if l.partitionBy != "" { // the next file could be in any folder
		name = l.listName(l.state.Files + 1)
	}
	_, err := l.to.size(ctx, name)
	if errors.Is(err, errAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	return damaged(l.checkpointName(), "is older than "+name)
}

// reserve records the folders of all next files before they are staged, because some stores list
// unfinished uploads only by their full names.
func (l *ledger) reserve(ctx context.Context, folders []string) error {
	if l.partitionBy == "" {
		return nil
	}
	l.state.Staging = folders
	return l.save(ctx)
}

// discardAbandoned deletes what earlier runs staged for the next files, or for a rewrite. No file may be pending.
func (l *ledger) discardAbandoned(ctx context.Context) error {
	names := l.state.Erased.rewrittenNames()
	if l.partitionBy == "" {
		names = append(names, l.nextFile(0, ""))
	}
	for i, folder := range l.state.Staging {
		names = append(names, l.nextFile(i, folder))
	}
	ids, err := l.to.stagedIDs(ctx, names)
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		// Their writer may still be running. After this save, it cannot commit them.
		if err := l.save(ctx); err != nil {
			return err
		}
	}
	if err := l.discard(ctx, ids); err != nil {
		return err
	}
	l.state.Staging = nil
	return nil
}

// discardRivals deletes the other attempts at some confirmed files, which nobody can commit.
func (l *ledger) discardRivals(ctx context.Context, names []string) error {
	ids, err := l.to.stagedIDs(ctx, names)
	if err != nil {
		return err
	}
	return l.discard(ctx, ids)
}

// discard takes the IDs of staged files by their names.
func (l *ledger) discard(ctx context.Context, ids map[string][]string) error {
	names := slices.Sorted(maps.Keys(ids))
	return inParallel(len(names), func(i int) (err error) {
		for _, id := range ids[names[i]] {
			err = errors.Join(err, l.to.discard(ctx, names[i], id))
		}
		return err
	})
}

package ackrecord

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// File is the name of the record in a shard directory.
	File     = "acks.json"
	version  = 1
	maxBytes = 16 << 10
)

// Record states that a shard directory has acknowledged its rows from one seq on only after the
// mirror or the bucket had them. It is created while the deployment has a minimum acknowledgement, and
// deleted before any weaker acknowledgement.
type Record struct {
	Version int          `json:"version"`
	Writer  segment.UUID `json:"writer"`
	From    segment.Seq  `json:"from"`
	// Term is the last one that maintained the record. Older releases ignore the file.
	Term segment.Term `json:"term"`
	// Server and Generation identify the catalog as it was before any of those rows was written.
	Server     lostcommits.Server `json:"server"`
	Generation uint32             `json:"generation"`
	// Pending is set when the directory is quarantined, if the record covers its unpublished rows.
	Pending Pending `json:"pending,omitzero"`
}

// Pending describes a quarantined directory that its writer expects to delete.
type Pending struct {
	Since int64  `json:"since"` // Unix seconds
	Rows  uint64 `json:"rows"`  // that the directory does not record as published
}

// Describes reports whether r, which may be nil, is valid for a directory whose newest segment is of a term.
func (r *Record) Describes(writer segment.UUID, newest segment.Term) bool {
	return r != nil && r.Writer == writer && newest <= r.Term
}

// Read returns nil if a shard directory has no record that this release can decode.
func Read(fsys wal.FS, dir string) (*Record, error) {
	b, err := wal.ReadFile(fsys, filepath.Join(dir, File), maxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return decode(b), nil
}

func decode(b []byte) *Record {
	var r Record
	if json.Unmarshal(b, &r) != nil || r.Version != version || r.From == 0 {
		return nil
	}
	return &r
}

// Exists reports whether a shard directory has a readable record.
func Exists(fsys wal.FS, dir string) bool {
	r, err := Read(fsys, dir)
	return err == nil && r != nil
}

// Write durably replaces the record of a shard directory.
func (r *Record) Write(fsys wal.FS, dir string) error {
	b, _ := json.Marshal(r) // no field can fail to encode
	return wal.ReplaceFile(fsys, filepath.Join(dir, File), b)
}

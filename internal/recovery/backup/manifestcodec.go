package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	formatVersion = 1
	// maxManifestBytes bounds a stored manifest. It is enough for about 30 million objects.
	maxManifestBytes = 1 << 30
	// maxLineBytes bounds a decompressed line. The header is long if many objects are damaged.
	maxLineBytes = 64 << 20
	// maxObjectBytes is S3's limit.
	maxObjectBytes = 5 << 40
)

// manifestHeader is the first line of a manifest.
type manifestHeader struct {
	Version int `json:"version"`
	Summary
	Witness    manifestWitness `json:"witness"`
	Expected   []string        `json:"expected,omitempty"`
	MirrorKeys []string        `json:"mirror_keys,omitempty"`
	manifestLinks
}

type manifestWitness struct {
	Generation uint32 `json:"generation"`
	Count      uint64 `json:"count"`
	Nonce      string `json:"nonce"`
}

// manifestLine adds, replaces or removes one object. A full manifest is a difference from no objects.
type manifestLine struct {
	Key     string `json:"key"`
	Bucket  int    `json:"bucket,omitempty"`
	Size    int64  `json:"size,omitempty"`
	ETag    string `json:"etag,omitempty"`
	Removed bool   `json:"removed,omitempty"`
}

func (l *manifestLine) object() snapshot.Object {
	return snapshot.Object{Bucket: l.Bucket, Key: l.Key, Size: l.Size, ETag: l.ETag}
}

// differences returns the lines that turn one sorted list into another.
func differences(from, to []snapshot.Object) (lines []manifestLine) {
	for len(from)+len(to) > 0 {
		if len(to) == 0 || len(from) > 0 && snapshot.Compare(from[0], to[0]) < 0 {
			lines = append(lines, manifestLine{Key: from[0].Key, Bucket: from[0].Bucket, Removed: true})
			from = from[1:]
			continue
		}
		o := to[0]
		to = to[1:]
		if len(from) == 0 || from[0] != o {
			lines = append(lines, manifestLine{Key: o.Key, Bucket: o.Bucket, Size: o.Size, ETag: o.ETag})
		}
		if len(from) > 0 && snapshot.Compare(from[0], o) == 0 {
			from = from[1:]
		}
	}
	return lines
}

func encodeManifest(m *Manifest, base []snapshot.Object) ([]byte, error) {
	var body bytes.Buffer
	compressed := gzip.NewWriter(&body)
	lines := json.NewEncoder(compressed)
	if err := lines.Encode(manifestHeader{formatVersion, m.Summary(), manifestWitness(m.Witness), m.expected, m.MirrorKeys, m.links}); err != nil {
		return nil, err
	}
	for _, line := range differences(base, m.Objects) {
		if err := lines.Encode(line); err != nil {
			return nil, err
		}
	}
	err := compressed.Close()
	return body.Bytes(), err
}

// decodeHeader verifies the checksum of the whole manifest first, so that damage is never taken for a newer version.
func decodeHeader(body []byte) (*manifestHeader, *bufio.Scanner, error) {
	text, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	if _, err := io.Copy(io.Discard, text); err != nil {
		return nil, nil, err
	}
	if err := text.Reset(bytes.NewReader(body)); err != nil {
		return nil, nil, err
	}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLineBytes)
	if !lines.Scan() {
		return nil, nil, cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
	}
	var h manifestHeader
	err = json.Unmarshal(lines.Bytes(), &h)
	switch {
	case h.Version > formatVersion:
		return nil, nil, segment.ErrVersion
	case err != nil:
		return nil, nil, err
	case h.Version < 1:
		return nil, nil, errors.New("it has no version")
	case len(h.Buckets) == 0 || h.Buckets[0].Class != string(segment.ClassStandard):
		return nil, nil, errors.New("its first bucket is not of the standard class")
	}
	return &h, lines, nil
}

func decodeManifest(body []byte, base []snapshot.Object) (*Manifest, error) {
	h, lines, err := decodeHeader(body)
	if err != nil {
		return nil, err
	}
	objects, err := applyLines(lines, base)
	if err != nil {
		return nil, err
	}
	m := &Manifest{
		Snapshot: snapshot.Snapshot{
			Deployment: h.Deployment, Generation: h.Generation, Witness: witness.Mark(h.Witness),
			Began: h.Began, MirrorKeys: h.MirrorKeys, Buckets: h.Buckets, Objects: objects,
		},
		ID: h.ID, Base: h.Base, Finished: h.Finished,
		CopiedObjects: h.CopiedObjects, CopiedBytes: h.CopiedBytes, Damaged: h.Damaged,
		Incomplete: h.Incomplete, CompleteAsOf: h.CompleteAsOf, expected: h.Expected, links: h.manifestLinks,
	}
	if len(objects) != h.Objects || m.Bytes() != h.Bytes {
		return nil, fmt.Errorf("it lists %d objects of %d bytes, but declares %d of %d", len(objects), m.Bytes(), h.Objects, h.Bytes)
	}
	for _, o := range objects {
		validBucket := 0 <= o.Bucket && o.Bucket < len(h.Buckets)
		validSize := 0 <= o.Size && o.Size <= maxObjectBytes
		if !validBucket || !validSize || objstore.CheckKey(o.Key) != nil {
			return nil, fmt.Errorf("the object %.80q has an invalid key, bucket or size", o.Key)
		}
	}
	return m, nil
}

// applyLines merges the remaining lines with the objects of the base.
func applyLines(lines *bufio.Scanner, base []snapshot.Object) ([]snapshot.Object, error) {
	objects := make([]snapshot.Object, 0, len(base))
	var previous snapshot.Object
	for lines.Scan() {
		var line manifestLine
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			return nil, err
		}
		o := line.object()
		if snapshot.Compare(previous, o) >= 0 {
			return nil, fmt.Errorf("the object %.80q is out of order", o.Key)
		}
		previous = o
		at, inBase := slices.BinarySearchFunc(base, o, snapshot.Compare)
		objects, base = append(objects, base[:at]...), base[at:]
		if inBase {
			base = base[1:]
		}
		if !line.Removed {
			objects = append(objects, o)
		} else if !inBase {
			return nil, fmt.Errorf("it removes %.80q, which its full manifest lacks", o.Key)
		}
	}
	return append(objects, base...), lines.Err()
}

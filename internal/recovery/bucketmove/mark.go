package bucketmove

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// stage is the part that a bucket has in a live move. It is empty for a usable bucket.
type stage string

const (
	stageReceiving stage = "incomplete copy of"
	stageClosed    stage = "being moved to"
	stageMoved     stage = "moved to"

	maxStampBytes = 1 << 20
)

// mark replaces the class in a bucket's deployment ID object. Every release refuses to start on, delete
// from or rebuild a bucket of the wrong class, and quotes the class in its error.
type mark struct {
	stage stage
	peer  string // the other bucket's name
	move  string // pairs the two buckets, however their URLs are spelled
	run   string // differs for each command, so that the ETag does too
}

var markPattern = regexp.MustCompile(fmt.Sprintf(`(?s)^none: (%s|%s|%s) (.+) \(migrate-bucket --live, (\w+)/(\w+)\)$`, stageReceiving, stageClosed, stageMoved))

func (m mark) class() segment.Class {
	if m.stage == "" {
		return segment.ClassStandard
	}
	return segment.Class(fmt.Sprintf("none: %s %s (migrate-bucket --live, %s/%s)", m.stage, m.peer, m.move, m.run))
}

// parseMark returns the zero mark for an ordinary class.
func parseMark(class segment.Class) mark {
	fields := markPattern.FindStringSubmatch(string(class))
	if fields == nil {
		return mark{}
	}
	return mark{stage(fields[1]), fields[2], fields[3], fields[4]}
}

func newID() string { return rand.Text()[:10] }

// bucket is a store and the version of its deployment ID object that this command last read or wrote.
type bucket struct {
	*objstore.Store
	mark
	stamp segment.Stamp
	etag  string // empty if there is no such object
}

func readBucket(ctx context.Context, store *objstore.Store) (*bucket, error) {
	b := &bucket{Store: store}
	body, info, err := store.ReadAll(ctx, segment.StampKey(), maxStampBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return b, nil
	}
	if err == nil {
		b.stamp, err = segment.DecodeStamp(body)
	}
	if err != nil {
		return nil, fmt.Errorf("read the deployment ID object of %s: %w", store.Name(), err)
	}
	b.mark, b.etag = parseMark(b.stamp.Class), info.ETag
	return b, nil
}

// setMark fails if another command has changed the deployment ID object.
func (b *bucket) setMark(ctx context.Context, m mark) error {
	b.stamp.Class = m.class()
	body, err := segment.EncodeStamp(b.stamp)
	if err != nil {
		return err
	}
	info, err := b.PutIfMatch(ctx, segment.StampKey(), body, b.etag)
	if errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrExists) {
		return b.superseded()
	}
	if err != nil {
		return fmt.Errorf("write the deployment ID object of %s: %w", b.Name(), err)
	}
	b.mark, b.etag = m, info.ETag
	return nil
}

func (b *bucket) checkUnchanged(ctx context.Context) error {
	info, err := b.Head(ctx, segment.StampKey())
	if err == nil && info.ETag != b.etag {
		return b.superseded()
	}
	return err
}

var errSuperseded = errors.New("another migrate-bucket or a rebuild has taken over")

func (b *bucket) superseded() error {
	return fmt.Errorf("%w: the deployment ID object of %s has changed; let that command finish", errSuperseded, b.Name())
}

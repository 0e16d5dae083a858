package backup

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A tail-fill writes a new revision of a stream object, which starts with the chunks of the previous one.
// The destination already has those, so it copies them itself, and only the rest is transferred.

const (
	// leastReuse is S3's smallest part.
	leastReuse = 5 << 20
	// Each extension holds a piece and up to three parts, so together they stay within the copier's memory.
	extensionsAtOnce = 4
	extensionPiece   = 4 << 20
	extensionPart    = 8 << 20
)

var errNothingShared = errors.New("the revisions share too few bytes")

// extension is an object whose copy may start with that of an earlier revision.
type extension struct{ object, earlier snapshot.Object }

func withoutRevision(key string) string {
	name, _, _ := strings.Cut(key, "~")
	return name
}

// earlierRevision returns the previous revision of a large stream object, from this snapshot or the newest.
func (r *Runner) earlierRevision(s *snapshot.Snapshot, o snapshot.Object) (snapshot.Object, bool) {
	can := r.opts.To.Capabilities()
	if !can.RangeCopy || !can.ConditionalComplete || o.Size < leastReuse || o.Parsed().Kind != segment.KeyStream {
		return snapshot.Object{}, false
	}
	for _, objects := range [][]snapshot.Object{s.Objects, r.newest.Objects} {
		at, _ := slices.BinarySearchFunc(objects, o, snapshot.Compare)
		if at == 0 {
			continue
		}
		earlier := objects[at-1]
		usable := earlier.Size >= leastReuse && !strings.Contains(earlier.ETag, corruptSuffix)
		if usable && withoutRevision(earlier.Key) == withoutRevision(o.Key) {
			return earlier, true
		}
	}
	return snapshot.Object{}, false
}

// extendAll works on the revisions of each object in order. It leaves those that fail to an ordinary copy.
func (p *copyPass) extendAll(ctx context.Context, sorted []extension) error {
	if len(sorted) == 0 {
		return nil
	}
	families := map[string][]extension{}
	for _, e := range sorted {
		name := withoutRevision(e.object.Key)
		families[name] = append(families[name], e)
	}
	can := p.opts.To.Capabilities()
	uploader, err := objstore.New(p.opts.To.CountedDriver(), objstore.Config{PartSize: max(extensionPart, can.MinPart), Concurrency: 2})
	if err != nil {
		return err
	}
	uploader.Narrow(can)
	limit := extensionsAtOnce
	if p.opts.Concurrency > 0 {
		limit = min(limit, p.opts.Concurrency)
	}
	return objcopy.Each(ctx, limit, slices.Values(slices.Sorted(maps.Keys(families))), func(ctx context.Context, name string) error {
		for _, e := range families[name] {
			if err := p.extend(ctx, uploader, e); err != nil {
				p.opts.Log.DebugContext(ctx, "copying the whole object", "key", e.object.Key, "reason", err)
			}
		}
		return nil
	})
}

func (p *copyPass) extend(ctx context.Context, uploader *objstore.Store, e extension) error {
	o := e.object
	earlier, stored := p.copies.locate(e.earlier)
	if !stored {
		return errNothingShared
	}
	old, err := objread.Footer(ctx, p.opts.To, objread.Object{Key: DataKey(earlier)})
	if err != nil {
		return err
	}
	wanted, err := objread.Footer(ctx, p.source.Store(o), objread.Object{Key: o.Key, Identity: objread.StoredAt(o.Parsed())})
	if err != nil {
		return err
	}
	shared, rest := sharedStart(old.Footer.Chunks, wanted.Footer.Chunks)
	if shared < leastReuse || wanted.Info.ETag != o.ETag {
		return errNothingShared
	}
	named, _ := p.copies.locate(o)
	upload := uploader.NewWriter(ctx, DataKey(named), objstore.UploadOptions{Meta: wanted.Info.Meta})
	err = upload.CopyRange(objstore.CopySource{Key: DataKey(earlier), ETag: old.Info.ETag, Length: shared})
	if err == nil {
		err = p.transferRest(ctx, o, &chunkChecker{chunks: rest, offset: shared}, upload)
	}
	if err != nil {
		return errors.Join(err, upload.Abort())
	}
	if _, err := upload.Commit(); err != nil {
		return err
	}
	p.addCopy(named, o.Size-shared)
	p.meter.Advance(1, o.Size)
	return nil
}

// sharedStart returns the length of the chunks that two objects start with, and the wanted chunks after them.
func sharedStart(old, wanted []segment.Chunk) (sharedBytes int64, rest []segment.Chunk) {
	for len(old) > 0 && len(wanted) > 0 {
		a, b := &old[0], &wanted[0]
		if a.Stored != b.Stored || a.Sum != b.Sum || a.CRC != b.CRC {
			break
		}
		sharedBytes += a.Stored
		old, wanted = old[1:], wanted[1:]
	}
	return sharedBytes, wanted
}

// transferRest verifies and uploads an object from the checker's offset on.
func (p *copyPass) transferRest(ctx context.Context, o snapshot.Object, checker *chunkChecker, upload io.Writer) error {
	buffer := make([]byte, extensionPiece)
	checked := io.MultiWriter(checker, upload)
	for offset := checker.offset; offset < o.Size; offset += extensionPiece {
		piece := buffer[:min(extensionPiece, o.Size-offset)]
		info, err := p.source.Store(o).ReadInto(ctx, o.Key, offset, piece)
		if err != nil {
			return err
		}
		if info.ETag != o.ETag {
			return objcopy.ErrChanged
		}
		if _, err := checked.Write(piece); err != nil {
			return err
		}
	}
	return checker.Close()
}

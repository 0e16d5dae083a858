package export

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/strandline/strandline/objstore"
)

// maxRecordBytes is far more than the cursors of a million streams take.
const maxRecordBytes = 1 << 30

// bucket stages a file as an unfinished multipart upload, and publishes it by completing the upload.
type bucket struct {
	store     *objstore.Store
	partBytes int

	// All uploads share these, so that two partitions take little more memory than one.
	fullParts chan struct{} // one for each in flight
	spare     chan []byte
}

func openBucket(driver objstore.Driver) (*bucket, error) {
	store, err := objstore.New(driver, objstore.Config{})
	return &bucket{
		store: store, partBytes: max(uploadPartBytes, int(driver.Capabilities().MinPart)),
		fullParts: make(chan struct{}, uploadConcurrency), spare: make(chan []byte, uploadConcurrency),
	}, err
}

func (b *bucket) Name() string { return b.store.Name() }

func (b *bucket) Close() error { return b.store.Driver().Close() }

func (b *bucket) spillDir() string { return os.TempDir() }

// lock does nothing, because the store checks the condition of each write.
func (b *bucket) lock(string) (func(), error) { return func() {}, nil }

// outcome translates the definite responses that the protocol acts on.
func outcome(err error) error {
	switch {
	case errors.Is(err, objstore.ErrAmbiguous):
		return err
	case errors.Is(err, objstore.ErrExists), errors.Is(err, objstore.ErrPrecondition):
		return errChanged
	case errors.Is(err, objstore.ErrNotFound):
		return errors.Join(errAbsent, err)
	}
	return err
}

func (b *bucket) read(ctx context.Context, name string) ([]byte, string, error) {
	body, info, err := b.store.ReadAll(ctx, name, maxRecordBytes)
	return body, info.ETag, outcome(err)
}

func (b *bucket) write(ctx context.Context, name string, body []byte, version string) (string, error) {
	info, err := b.store.PutIfMatch(ctx, name, body, version)
	return info.ETag, outcome(err)
}

func (b *bucket) size(ctx context.Context, name string) (int64, error) {
	info, err := b.store.Head(ctx, name)
	return info.Size, outcome(err)
}

func (b *bucket) find(ctx context.Context, match func(string) bool) (string, error) {
	for _, prefix := range []string{partPrefix, stateDir, folderPrefix} {
		for info, err := range b.store.List(ctx, prefix, "") {
			if err != nil || match(info.Key) {
				return info.Key, err
			}
		}
	}
	return "", nil
}

func (b *bucket) publish(ctx context.Context, name string, file staged) error {
	condition := objstore.PutOptions{IfNoneMatch: b.store.Capabilities().ConditionalComplete, AtMostOnce: true}
	err := retry(ctx, func(ctx context.Context) error {
		_, err := b.store.Driver().Complete(ctx, name, file.ID, file.uploadParts(), condition)
		return err
	})
	if cannotComplete(err) {
		return b.explainRefusal(ctx, name, file.ID, err)
	}
	return outcome(err)
}

// cannotComplete reports a response after which an upload can never be completed.
func cannotComplete(err error) bool {
	var refusal interface{ MayMeanDamagedUpload() bool }
	damaged := errors.As(err, &refusal) && refusal.MayMeanDamagedUpload()
	return damaged || errors.Is(err, objstore.ErrInvalid) || errors.Is(err, objstore.ErrConflict)
}

// explainRefusal tells an unusable upload from one that a completion or an abort has removed.
func (b *bucket) explainRefusal(ctx context.Context, name, id string, refusal error) error {
	ids, err := b.stagedIDs(ctx, []string{name})
	if err != nil && !isNotOffered(err) {
		return err
	}
	if slices.Contains(ids[name], id) {
		return &refusedError{kind: errPartsLost, response: refusal}
	}
	return &refusedError{kind: errAbsent, response: refusal}
}

// isNotOffered reports that a store refuses an operation altogether, or to these credentials.
func isNotOffered(err error) bool {
	return errors.Is(err, objstore.ErrDenied) || errors.Is(err, objstore.ErrUnsupported)
}

func (b *bucket) stagedIDs(ctx context.Context, names []string) (map[string][]string, error) {
	prefixes := names // MinIO lists uploads only by their full key
	if len(names) > 0 && b.store.Capabilities().DirectoryPrefix {
		prefixes = []string{""}
	}
	listings := make([][]objstore.Upload, len(prefixes))
	err := inParallel(len(prefixes), func(i int) (err error) {
		listings[i], err = b.store.ListUploads(ctx, prefixes[i])
		return err
	})
	names = slices.Sorted(slices.Values(names))
	ids := map[string][]string{}
	for _, u := range slices.Concat(listings...) {
		if _, wanted := slices.BinarySearch(names, u.Key); wanted {
			ids[u.Key] = append(ids[u.Key], u.ID)
		}
	}
	return ids, err
}

func (b *bucket) discard(ctx context.Context, name, id string) error {
	return b.store.Abort(ctx, name, id)
}

func (b *bucket) open(ctx context.Context, name string) (*dataFile, error) {
	info, err := b.store.Head(ctx, name)
	if err != nil {
		return nil, outcome(err)
	}
	object := &objectReader{ctx: ctx, store: b.store, name: name, etag: info.ETag}
	return &dataFile{ReaderAt: io.NewSectionReader(object, 0, info.Size), Closer: io.NopCloser(nil), size: info.Size, version: info.ETag}, nil
}

// objectReader reads ranges of one version of an object.
type objectReader struct {
	ctx        context.Context
	store      *objstore.Store
	name, etag string
}

func (o *objectReader) ReadAt(p []byte, offset int64) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	info, err := o.store.ReadInto(o.ctx, o.name, offset, p)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrRange) {
		return 0, errFileChanged
	}
	if err != nil {
		return 0, err
	}
	if info.ETag != o.etag {
		return 0, errFileChanged
	}
	return len(p), nil
}

func (b *bucket) replace(ctx context.Context, name string, file staged, version string) error {
	var condition objstore.PutOptions
	if b.store.Capabilities().ConditionalComplete {
		condition.IfMatch = version
	} else if _, err := b.size(ctx, name); err != nil { // a file that was moved away must not return
		return err
	}
	return outcome(retry(ctx, func(ctx context.Context) error {
		_, err := b.store.Driver().Complete(ctx, name, file.ID, file.uploadParts(), condition)
		return err
	}))
}

func (b *bucket) remove(ctx context.Context, name string) error {
	results, err := b.store.Delete(ctx, []string{name})
	if err != nil {
		return err
	}
	return results[0].Err
}

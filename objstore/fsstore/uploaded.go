package fsstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// unknownSize is the size of every object in a listing of Uploaded.
const unknownSize = -1

// Uploaded reads a directory of this package that a tool such as rclone has copied to a bucket, one
// object per file. Only a file's footer has its object's size and ETag, so a listing has neither.
// Closing the result closes the bucket.
func Uploaded(bucket objstore.Driver) objstore.Driver { return uploaded{bucket: bucket} }

type uploaded struct {
	readOnly
	bucket objstore.Driver
}

// uploadedPath is dirPath relative to the root.
func uploadedPath(segments string) string {
	return strings.TrimPrefix(filepath.ToSlash((&Driver{}).dirPath(segments)), "/")
}

// keyOfUploaded returns the key of a file, and false for one that is no object.
func keyOfUploaded(path string) (key string, ok bool) {
	names := strings.Split(path, "/")
	for i, name := range names {
		add, ok := entryKey(name, i < len(names)-1)
		if !ok {
			return "", false
		}
		key += add
	}
	return key, objstore.CheckKey(key) == nil && uploadedPath(key)+"@" == path
}

// uploadedFile is the end of a file, with its record.
type uploadedFile struct {
	record
	stored objstore.Info // as the bucket has it
	end    []byte
}

func (u uploaded) open(ctx context.Context, op objstore.Op, key string) (uploadedFile, error) {
	if err := begin(ctx, op, key); err != nil {
		return uploadedFile{}, err
	}
	body, stored, err := u.bucket.Get(ctx, uploadedPath(key)+"@", objstore.Suffix(maxMeta+footerSize), "")
	if errors.Is(err, objstore.ErrRange) { // the file is empty
		return uploadedFile{}, fsError(string(op), key, errRecord)
	}
	if err != nil {
		return uploadedFile{}, err
	}
	end, err := io.ReadAll(body)
	if err := errors.Join(err, body.Close()); err != nil {
		return uploadedFile{}, err
	}
	r, err := parseEnd(end, stored.Size)
	return uploadedFile{r, stored, end}, fsError(string(op), key, err)
}

func (u uploaded) Head(ctx context.Context, key string) (objstore.Info, error) {
	f, err := u.open(ctx, objstore.OpHead, key)
	if err != nil {
		return objstore.Info{}, err
	}
	return f.info(key), nil
}

// Get makes a second request unless the range is near the object's end.
func (u uploaded) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	f, err := u.open(ctx, objstore.OpGet, key)
	if err != nil {
		return nil, objstore.Info{}, err
	}
	info := f.info(key)
	off, n, err := resolve(info, r, ifMatch)
	if err != nil {
		return nil, objstore.Info{}, err
	}
	if unread := f.stored.Size - int64(len(f.end)); off >= unread {
		return io.NopCloser(bytes.NewReader(f.end[off-unread:][:n])), info, nil
	}
	body, _, err := u.bucket.Get(ctx, uploadedPath(key)+"@", objstore.Range{Offset: off, Length: n}, f.stored.ETag)
	return body, info, err
}

func (u uploaded) List(ctx context.Context, prefix, _, token string, limit int) (objstore.Page, error) {
	dir := ""
	if i := strings.LastIndexByte(prefix, '/'); i >= 0 {
		dir = uploadedPath(prefix[:i]) + "/"
	}
	files, err := u.bucket.List(ctx, dir, "", token, limit)
	if err != nil {
		return objstore.Page{}, fmt.Errorf("list an uploaded directory: %w", err)
	}
	page := objstore.Page{Next: files.Next}
	for _, file := range files.Objects {
		if key, ok := keyOfUploaded(file.Key); ok && strings.HasPrefix(key, prefix) {
			page.Objects = append(page.Objects, objstore.Info{Key: key, Size: unknownSize, Modified: file.Modified})
		}
	}
	return page, nil
}

func (u uploaded) Name() string { return u.bucket.Name() }

func (u uploaded) Close() error { return u.bucket.Close() }

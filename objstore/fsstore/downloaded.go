package fsstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/strandline/strandline/objstore"
)

// Downloaded reads a bucket that a tool such as rclone has copied to a directory, in which each
// key is the path of a plain file. Such a copy has no object metadata.
func Downloaded(dir string) objstore.Driver {
	root := filepath.Clean(dir)
	return downloaded{dir: &Driver{root: root, anchor: root}}
}

type downloaded struct {
	readOnly
	dir *Driver // only for its name and anchor
}

func (d downloaded) path(key string) string {
	return filepath.Join(d.dir.root, filepath.FromSlash(key))
}

func plainInfo(key string, file fs.FileInfo) objstore.Info {
	return objstore.Info{Key: key, Size: file.Size(), Modified: file.ModTime(), ETag: fmt.Sprintf("%x-%x", file.ModTime().UnixNano(), file.Size())}
}

func plainEntryKey(name string, dir bool) (add string, ok bool) {
	if dir {
		return name + "/", objstore.CheckKey(name) == nil
	}
	return name, objstore.CheckKey(name) == nil
}

func statPlain(n node) (objstore.Info, error) {
	file, err := os.Stat(n.path)
	if err != nil {
		return objstore.Info{}, err
	}
	if !file.Mode().IsRegular() {
		return objstore.Info{}, fs.ErrNotExist
	}
	return plainInfo(n.key, file), nil
}

func (d downloaded) Head(ctx context.Context, key string) (objstore.Info, error) {
	const op = objstore.OpHead
	if err := begin(ctx, op, key); err != nil {
		return objstore.Info{}, err
	}
	info, err := statPlain(node{key: key, path: d.path(key)})
	if errors.Is(err, fs.ErrNotExist) {
		if err := d.dir.stands(op, key); err != nil {
			return objstore.Info{}, err
		}
	}
	return info, fsError(string(op), key, err)
}

func (d downloaded) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	info, err := d.Head(ctx, key)
	if err != nil {
		return nil, objstore.Info{}, err
	}
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, objstore.Info{}, fsError(string(objstore.OpGet), key, err)
	}
	body, err := section(f, info, r, ifMatch)
	if err != nil {
		return nil, objstore.Info{}, errors.Join(err, f.Close())
	}
	return body, info, nil
}

func (d downloaded) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	return d.dir.list(ctx, newWalk(layout{d.path, plainEntryKey, statPlain}, prefix, max(startAfter, token)), limit)
}

func (d downloaded) Name() string { return d.dir.Name() }

func (downloaded) Close() error { return nil }

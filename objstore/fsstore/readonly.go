package fsstore

import (
	"context"
	"errors"
	"io"

	"github.com/strandline/strandline/objstore"
)

// readOnly refuses the changes of an objstore.Driver.
type readOnly struct{ objstore.Defaults }

func refuse(op objstore.Op, key string) error {
	return &objstore.Error{Op: string(op), Key: key, Kind: objstore.ErrUnsupported, Err: errors.New("a copy that another tool has made can only be read")}
}

func (readOnly) Put(_ context.Context, key string, _ io.ReadSeeker, _ int64, _ objstore.PutOptions) (objstore.Info, error) {
	return objstore.Info{}, refuse(objstore.OpPut, key)
}

func (readOnly) Delete(context.Context, []string) ([]objstore.DeleteResult, error) {
	return nil, refuse(objstore.OpDelete, "")
}

func (readOnly) CreateUpload(_ context.Context, key string, _ map[string]string) (string, error) {
	return "", refuse(objstore.OpPut, key)
}

func (readOnly) UploadPart(_ context.Context, key, _ string, _ int, _ io.ReadSeeker, _ int64) (objstore.Part, error) {
	return objstore.Part{}, refuse(objstore.OpPut, key)
}

func (readOnly) CopyPart(_ context.Context, key, _ string, _ int, _ objstore.CopySource) (objstore.Part, error) {
	return objstore.Part{}, refuse(objstore.OpPut, key)
}

func (readOnly) Complete(_ context.Context, key, _ string, _ []objstore.Part, _ objstore.PutOptions) (objstore.Info, error) {
	return objstore.Info{}, refuse(objstore.OpPut, key)
}

func (readOnly) Abort(_ context.Context, key, _ string) error { return refuse(objstore.OpDelete, key) }

func (readOnly) ListUploads(context.Context, string) ([]objstore.Upload, error) { return nil, nil }

func (readOnly) Capabilities() objstore.Capabilities {
	return objstore.Capabilities{DirectoryPrefix: true, MaxDeleteSet: maxDelete}
}

func (readOnly) Settings(context.Context) (objstore.Settings, error) {
	return objstore.NoSettings("a directory"), nil
}

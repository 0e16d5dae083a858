package gcsstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// Put writes an object with one request, which carries its CRC-32C.
func (d *Driver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	c := call{op: objstore.OpPut, key: key}
	if err := cmp.Or(d.space.Check(c.op, key), s3wire.CheckConditions(c.op, key, opts)); err != nil {
		return objstore.Info{}, err
	}
	if err := d.rewrites.admit(ctx, c, opts); err != nil {
		return objstore.Info{}, err
	}
	o, err := d.insert(ctx, c, key, content{body, size}, opts)
	if err != nil {
		return objstore.Info{}, err
	}
	info := o.info(key)
	d.rewrites.record(info)
	return info, nil
}

type content struct {
	body io.ReadSeeker
	size int64
}

func (d *Driver) insert(ctx context.Context, c call, key string, data content, opts objstore.PutOptions) (*object, error) {
	r, err := insertRequest(data, opts.Meta)
	if err != nil {
		return nil, c.fail(objstore.ErrInvalid, err)
	}
	r.path = "/upload" + d.bucketPath() + "/o"
	r.query, c.unmet = writeQuery(opts)
	r.query.Set("uploadType", "multipart")
	r.query.Set("name", d.space.Full(key))
	return d.sendForObject(ctx, c, key, r)
}

// insertRequest frames the description and the content without copying the content.
func insertRequest(data content, meta map[string]string) (_ request, err error) {
	if err := s3wire.CheckMeta(meta); err != nil {
		return request{}, err
	}
	description := describe(meta)
	if description.CRC32C, err = s3wire.Checksum(data.body, data.size); err != nil {
		return request{}, err
	}
	encoded, err := json.Marshal(description)
	if err != nil {
		return request{}, err
	}
	boundary := rand.Text() // unpredictable, so that no row can contain it
	before := fmt.Sprintf("--%[1]s\r\nContent-Type: application/json; charset=UTF-8\r\n\r\n%[2]s\r\n--%[1]s\r\nContent-Type: %[3]s\r\n\r\n",
		boundary, encoded, contentType)
	after := "\r\n--" + boundary + "--\r\n"
	r := request{
		header: http.Header{"Content-Type": {"multipart/related; boundary=" + boundary}},
		body:   io.MultiReader(strings.NewReader(before), data.body, strings.NewReader(after)),
		size:   int64(len(before)+len(after)) + data.size,
	}
	if r.size > smallRequestBytes {
		return r, nil
	}
	whole := make([]byte, r.size)
	_, err = io.ReadFull(r.body, whole)
	r.body = bytes.NewReader(whole)
	return r, err
}

// smallRequestBytes is the size up to which a copy costs less than sending three pieces.
const smallRequestBytes = 32 << 10

package gcsstore

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/objstore"
)

const (
	objectFields = "name,generation,size,timeCreated,metadata"
	contentType  = "application/octet-stream"
	// metaUpload holds the ID of the upload that published an object. Callers never see it.
	metaUpload = "strandline-gcs-upload"
)

// object is the API's description of a stored object.
type object struct {
	Name        string
	Generation  int64 `json:",string"`
	Size        int64 `json:",string"`
	TimeCreated time.Time
	Metadata    map[string]string
}

func (o *object) validate() error {
	if o.Name == "" || o.Generation <= 0 || o.Size < 0 {
		return errors.New("it does not describe an object")
	}
	return nil
}

func (o *object) info(key string) objstore.Info {
	return objstore.Info{Key: key, Size: o.Size, ETag: strconv.FormatInt(o.Generation, 10), Modified: o.TimeCreated.UTC()}
}

// newObject is what a request says about the object that it creates.
type newObject struct {
	ContentType  string            `json:"contentType"`
	CacheControl string            `json:"cacheControl"`
	CRC32C       string            `json:"crc32c,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
}

// describe forbids caching, because Google would serve a public bucket's replaced and deleted objects for an hour.
func describe(meta map[string]string) newObject {
	return newObject{ContentType: contentType, CacheControl: "no-store", Metadata: userMeta(meta)}
}

// userMeta returns a copy with lower-case names and without the driver's own entry.
func userMeta(meta map[string]string) map[string]string {
	out := make(map[string]string, len(meta))
	for name, value := range meta {
		out[strings.ToLower(name)] = value
	}
	delete(out, metaUpload)
	return out
}

func isGeneration(etag string) bool {
	n, err := strconv.ParseInt(etag, 10, 64)
	return err == nil && n > 0
}

// generationOf maps another store's ETag to a generation that no object has. Passed on unchanged,
// it would be an invalid request, or if it is all zeros would mean "create".
func generationOf(etag string) string {
	if isGeneration(etag) {
		return etag
	}
	return "1"
}

// writeQuery returns the query of a write, and the kind of error if its condition does not hold.
func writeQuery(opts objstore.PutOptions) (query url.Values, unmet error) {
	query = url.Values{"fields": {objectFields}}
	switch {
	case opts.IfNoneMatch:
		query.Set("ifGenerationMatch", "0")
		return query, objstore.ErrExists
	case opts.IfMatch != "":
		query.Set("ifGenerationMatch", generationOf(opts.IfMatch))
		return query, objstore.ErrPrecondition
	}
	return query, nil
}

// sendForObject makes a request whose response must describe the object under key.
func (d *Driver) sendForObject(ctx context.Context, c call, key string, r request) (*object, error) {
	var o object
	if _, err := d.sendFor(ctx, c, r, &o); err != nil {
		return nil, err
	}
	if o.Name != d.space.Full(key) {
		return nil, c.malformed(fmt.Errorf("it describes %.80q", o.Name))
	}
	return &o, nil
}

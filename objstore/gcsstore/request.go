package gcsstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// maxDocumentBytes bounds a response in memory. It fits 1,000 objects with 8 KiB of metadata each.
const maxDocumentBytes = 16 << 20

// call is the driver call that a request belongs to.
type call struct {
	op  objstore.Op
	key string
	// unmet is the kind of error for a condition that does not hold; nil without a condition.
	unmet error
}

func (c call) fail(kind, cause error) *objstore.Error {
	return &objstore.Error{Op: string(c.op), Key: c.key, Kind: kind, Err: cause}
}

// unknown is the kind of error for a request without a usable response.
func (c call) unknown() error {
	if c.op.Mutation() {
		return objstore.ErrAmbiguous
	}
	return objstore.ErrUnavailable
}

func (c call) malformed(cause error) error {
	return c.fail(c.unknown(), fmt.Errorf("unusable response: %w: if this persists, check the endpoint and any proxy", cause))
}

// request is a GET, or a POST if it has a body.
type request struct {
	path   string // escaped
	query  url.Values
	header http.Header // send adds to it
	body   io.Reader
	size   int64
}

func (d *Driver) bucketPath() string { return "/storage/v1/b/" + d.space.Bucket }

func (d *Driver) objectPath(key string) string {
	return d.bucketPath() + "/o/" + escape(d.space.Full(key))
}

// escape also encodes the characters that Google reserves and url.PathEscape keeps, such as "@" and "=".
func escape(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

func (r request) build(ctx context.Context, endpoint string) (*http.Request, error) {
	method := http.MethodGet
	if r.body != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, endpoint+r.path, r.body)
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery, req.ContentLength = r.query.Encode(), r.size
	if r.header != nil {
		req.Header = r.header
	}
	req.Header.Set("User-Agent", "strandline")
	return req, nil
}

// send makes one request, and returns its response if that is a success. It follows no redirect.
func (d *Driver) send(ctx context.Context, c call, r request) (*http.Response, error) {
	req, err := r.build(ctx, d.endpoint)
	if err != nil {
		return nil, c.fail(objstore.ErrInvalid, err)
	}
	token := &accessToken{}
	if d.tokens != nil {
		if token, err = d.tokens.get(ctx, c); err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token.value)
	}
	resp, err := d.transport.Do(c.op, c.key, req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		token.accepted.Store(true)
		return resp, nil
	}
	refused := readRefusal(resp)
	refused.Message = s3wire.Strike(refused.Message, token.value)
	failure := c.refusedWith(refused)
	if resp.StatusCode == http.StatusUnauthorized && d.tokens != nil {
		d.tokens.discard(token)
		if token.accepted.Load() {
			failure.Kind, refused.Hint = objstore.ErrUnavailable, "the access token has expired or was revoked; the next attempt uses a new one"
		}
	}
	return nil, failure
}

// resource is a JSON document of the API. validate rejects one that is something else, such as "{}".
type resource interface{ validate() error }

// sendFor decodes the response into a resource, and returns its header.
func (d *Driver) sendFor(ctx context.Context, c call, r request, into resource) (http.Header, error) {
	r.query.Set("prettyPrint", "false")
	resp, err := d.send(ctx, c, r) //nolint:bodyclose // readBody does
	if err != nil {
		return nil, err
	}
	body, err := readBody(resp)
	if err == nil {
		err = decode(body, into)
	}
	if err != nil {
		return nil, c.malformed(err)
	}
	return resp.Header, nil
}

func decode(body []byte, into resource) error {
	if err := json.Unmarshal(body, into); err != nil {
		return err
	}
	return into.validate()
}

func readBody(resp *http.Response) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxDocumentBytes))
	return body, errors.Join(err, resp.Body.Close())
}

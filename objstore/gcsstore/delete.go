package gcsstore

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"strings"
	"sync"

	"github.com/strandline/strandline/objstore"
)

// maxBatch is Google's limit of calls in a batch request.
const maxBatch = 100

// Delete deletes up to 100 keys with one batch request.
func (d *Driver) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	c := call{op: objstore.OpDelete, key: keys[0]}
	if len(keys) > maxBatch {
		return nil, c.fail(objstore.ErrInvalid, fmt.Errorf("%d keys in one call: at most %d", len(keys), maxBatch))
	}
	if err := d.space.CheckDelete(keys); err != nil {
		return nil, err
	}
	resp, err := d.send(ctx, c, d.batchRequest(keys)) //nolint:bodyclose // readBody does
	if err != nil {
		return nil, err
	}
	body, err := readBody(resp)
	if err != nil {
		return nil, c.malformed(err)
	}
	outcomes, err := parseBatch(resp.Header.Get("Content-Type"), body)
	if err != nil {
		return nil, c.malformed(err)
	}
	checkBucket := sync.OnceValue(func() error { return d.checkBucket(ctx, c) })
	results := make([]objstore.DeleteResult, len(keys))
	for i, key := range keys {
		results[i] = objstore.DeleteResult{Key: key, Err: deleteError(key, outcomes, i, checkBucket)}
	}
	return results, nil
}

// deleteError is nil if call i deleted the key, or did not find it in a bucket that exists.
func deleteError(key string, outcomes batchOutcomes, i int, checkBucket func() error) error {
	c := call{op: objstore.OpDelete, key: key}
	refused, reported := outcomes[fmt.Sprintf("<response-delete+%d>", i)]
	if !reported {
		return c.fail(objstore.ErrAmbiguous, errors.New("the store's response does not name this key: delete it again"))
	}
	if refused == nil {
		return nil
	}
	err := c.refusedWith(refused)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if unexplained404(err) != nil && refused.Code != "" {
		return checkBucket()
	}
	return err
}

func (d *Driver) batchRequest(keys []string) request {
	const boundary = "strandline-batch" // an escaped key cannot start a line
	var body bytes.Buffer
	for i, key := range keys {
		fmt.Fprintf(&body, "--%s\r\nContent-Type: application/http\r\nContent-ID: <delete+%d>\r\n\r\nDELETE %s HTTP/1.1\r\n\r\n\r\n",
			boundary, i, d.objectPath(key))
	}
	body.WriteString("--" + boundary + "--\r\n")
	header := http.Header{"Content-Type": {"multipart/mixed; boundary=" + boundary}}
	return request{path: "/batch/storage/v1", header: header, body: &body, size: int64(body.Len())}
}

// batchOutcomes maps the Content-ID of each response in a batch to its refusal, or to nil for a success.
type batchOutcomes map[string]*refusal

func parseBatch(mediaType string, body []byte) (batchOutcomes, error) {
	_, params, err := mime.ParseMediaType(mediaType)
	if err != nil {
		return nil, err
	}
	parts := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	outcomes := batchOutcomes{}
	buffered := bufio.NewReader(nil)
	for {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) {
			return outcomes, nil
		}
		if err != nil {
			return nil, err
		}
		// The boundary may have taken the empty line that ends a response without a body.
		buffered.Reset(io.MultiReader(part, strings.NewReader("\r\n")))
		resp, err := http.ReadResponse(buffered, nil) //nolint:bodyclose // it is in memory
		if err != nil {
			return nil, err
		}
		id := part.Header.Get("Content-Id")
		if _, repeated := outcomes[id]; repeated {
			return nil, fmt.Errorf("it reports call %.40q twice", id)
		}
		outcomes[id] = nil
		if resp.StatusCode != http.StatusNoContent && resp.StatusCode != http.StatusOK {
			outcomes[id] = readRefusal(resp)
		}
	}
}

package storebench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/objstore/gcsstore"
)

// gcsBatch is Google's limit of calls in a batch request.
const gcsBatch = 100

// bareGCS makes the fewest requests that Google's API allows with net/http, because the program
// does not link Google's SDK. With the defaults, it sends no conditions or checksums.
type bareGCS struct {
	gcsstore.Config
	transport http.RoundTripper
	plain     bool
	requests  atomic.Int64
}

// gcsContender is the contender for a gs:// store.
func gcsContender(ctx context.Context, cfg gcsstore.Config, defaults bool) (Contender, error) {
	roots, err := textfile.StoreRoots(cfg.CAFile)
	if err != nil {
		return Contender{}, err
	}
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: defaults}
	if !defaults {
		base.MaxIdleConnsPerHost, base.DisableCompression = 256, true
	}
	cfg.Endpoint = strings.TrimSuffix(cmp.Or(cfg.Endpoint, "https://storage.googleapis.com"), "/")
	g := &bareGCS{Config: cfg, transport: base, plain: defaults}
	if strings.HasPrefix(cfg.Endpoint, "https://") {
		tokens, err := google.DefaultTokenSource(ctx, "https://www.googleapis.com/auth/cloud-platform")
		if err == nil {
			_, err = tokens.Token()
		}
		if err != nil { // not printed, because it may quote a secret
			return Contender{}, errors.New("the bare client got no token from Google's application default credentials")
		}
		g.transport = &oauth2.Transport{Source: tokens, Base: base}
	}
	return Contender{
		Name: bareName(defaults), Requests: g.requests.Load, Close: func() error { base.CloseIdleConnections(); return nil },
		Put: g.put, Read: g.read, Footer: g.footer, Publish: g.publish, Delete: g.remove,
	}, nil
}

func (g *bareGCS) name(key string) string { return strings.TrimPrefix(g.Prefix+"/"+key, "/") }

func (g *bareGCS) objectPath(key string) string {
	return "/storage/v1/b/" + g.Bucket + "/o/" + url.PathEscape(g.name(key))
}

func (g *bareGCS) condition() string {
	if g.plain {
		return ""
	}
	return "ifGenerationMatch=0"
}

func (g *bareGCS) send(req *http.Request) (io.ReadCloser, error) {
	g.requests.Add(1)
	resp, err := g.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil, errors.Join(fmt.Errorf("%s %s: %s", req.Method, req.URL.Path, resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}

func (g *bareGCS) post(ctx context.Context, path, mediaType string, pieces ...[]byte) ([]byte, error) {
	var size int64
	var readers []io.Reader
	for _, piece := range pieces {
		size, readers = size+int64(len(piece)), append(readers, bytes.NewReader(piece))
	}
	content := io.MultiReader(readers...)
	if size <= 32<<10 { // like the driver
		content = bytes.NewReader(slices.Concat(pieces...))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, g.Endpoint+path, content)
	if err != nil {
		return nil, err
	}
	req.ContentLength = size
	req.Header.Set("Content-Type", mediaType)
	body, err := g.send(req)
	if err != nil {
		return nil, err
	}
	response, err := io.ReadAll(body)
	return response, errors.Join(err, body.Close())
}

// write decodes the new object's generation, as any client library does.
func (g *bareGCS) write(ctx context.Context, path, mediaType string, pieces ...[]byte) error {
	response, err := g.post(ctx, path, mediaType, pieces...)
	if err != nil {
		return err
	}
	var written struct{ Generation string }
	return json.Unmarshal(response, &written)
}

func (g *bareGCS) put(ctx context.Context, key string, body []byte) error {
	description, boundary := "{}", rand.Text()
	if !g.plain {
		description = `{"crc32c":"` + checksum(body) + `"}`
	}
	before := fmt.Appendf(nil, "--%[1]s\r\nContent-Type: application/json\r\n\r\n%[2]s\r\n--%[1]s\r\nContent-Type: %[3]s\r\n\r\n", boundary, description, contentType)
	path := "/upload/storage/v1/b/" + g.Bucket + "/o?uploadType=multipart&name=" + url.QueryEscape(g.name(key)) + "&" + g.condition()
	return g.write(ctx, path, "multipart/related; boundary="+boundary, before, body, []byte("\r\n--"+boundary+"--\r\n"))
}

func (g *bareGCS) read(ctx context.Context, key string, off int64, into []byte) error {
	return g.get(ctx, key, fmt.Sprintf("bytes=%d-%d", off, off+int64(len(into))-1), into)
}

func (g *bareGCS) footer(ctx context.Context, key string, n int64) ([]byte, error) {
	buf := make([]byte, n)
	return buf, g.get(ctx, key, fmt.Sprintf("bytes=-%d", n), buf)
}

func (g *bareGCS) get(ctx context.Context, key, span string, into []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, g.Endpoint+"/"+g.Bucket+"/"+url.PathEscape(g.name(key)), nil)
	if err != nil {
		return err
	}
	req.Header.Set("Range", span)
	body, err := g.send(req)
	if err != nil {
		return err
	}
	return readExactly(body, into)
}

// publish is a parallel composite upload. After a failure, the benchmark's cleanup deletes the parts.
func (g *bareGCS) publish(ctx context.Context, key string, chunk []byte, chunks int) error {
	partKey := func(n int) string { return fmt.Sprintf("%s.part%d", key, n) }
	count, err := sendParts(ctx, chunk, chunks, func(ctx context.Context, n int, part []byte) error { return g.put(ctx, partKey(n), part) })
	if err != nil {
		return err
	}
	var keys, sources []string
	for n := 1; n <= count; n++ {
		keys, sources = append(keys, partKey(n)), append(sources, fmt.Sprintf(`{"name":%q}`, g.name(partKey(n))))
	}
	request := fmt.Appendf(nil, `{"sourceObjects":[%s],"destination":{"contentType":%q}}`, strings.Join(sources, ","), contentType)
	if err := g.write(ctx, g.objectPath(key)+"/compose?"+g.condition(), "application/json", request); err != nil {
		return err
	}
	return g.remove(ctx, keys)
}

func (g *bareGCS) remove(ctx context.Context, keys []string) error {
	for batch := range slices.Chunk(keys, gcsBatch) {
		var request []byte
		for i, key := range batch {
			request = fmt.Appendf(request, "--b\r\nContent-Type: application/http\r\nContent-ID: <b+%d>\r\n\r\nDELETE %s HTTP/1.1\r\n\r\n\r\n", i, g.objectPath(key))
		}
		response, err := g.post(ctx, "/batch/storage/v1", "multipart/mixed; boundary=b", request, []byte("--b--\r\n"))
		if err != nil {
			return err
		}
		if deleted := bytes.Count(response, []byte("HTTP/1.1 20")); deleted != len(batch) {
			return fmt.Errorf("deleted only %d of %d keys", deleted, len(batch))
		}
	}
	return nil
}

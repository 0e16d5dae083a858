package peer

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"runtime"
	"sync"

	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	bareHTTPName    = "bare-http"
	syncingHTTPName = "bare-http-sync"
	// syncingRingBytes is the size of the file that syncingHTTP overwrites.
	syncingRingBytes = 16 << 20
)

var bareHTTP = Peer{
	Name: bareHTTPName, Role: Bare, Network: true,
	Note: "a net/http handler that reads the body, stores nothing and returns a short JSON object",
	Open: httpProtocol(serveCommand(bareHTTPName)).open,
}

var syncingHTTP = Peer{
	Name: syncingHTTPName, Role: Bare, Network: true,
	Note: "as bare-http, with a group commit of the bodies over blocks that were written before. It has no routes, timeouts, metrics, checksums, index or uploads",
	Open: httpProtocol(serveCommand(syncingHTTPName)).open,
}

func serveBareHTTP(address string) error {
	return http.ListenAndServe(address, bareHandler(func(body io.Reader) error {
		_, err := io.Copy(io.Discard, body)
		return err
	}))
}

func serveSyncingHTTP(dir, address string) error {
	file, err := openBare(dir, syncingRingBytes)
	if err != nil {
		return err
	}
	defer runtime.KeepAlive(memlimit.Current().PaceCollector()) // as in strandline up
	log := commitFor(file)
	return errors.Join(http.ListenAndServe(address, syncingHandler(log)), log.Close())
}

func syncingHandler(log *committer) http.Handler {
	buffers := sync.Pool{New: func() any { return new(bytes.Buffer) }}
	return bareHandler(func(body io.Reader) error {
		buf := buffers.Get().(*bytes.Buffer)
		defer buffers.Put(buf)
		buf.Reset()
		n, err := buf.ReadFrom(body)
		if err != nil || n == 0 { // a readiness probe has no body
			return err
		}
		return log.append(buf.Bytes())
	})
}

// bareHandler responds once consume has returned.
func bareHandler(consume func(body io.Reader) error) http.Handler {
	response := []byte(`{"rows":1}` + "\n")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := consume(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(response) // the client reports a broken connection
	})
}

package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/rowformat"
)

func TestInputPausedMidLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		defer func() { _ = w.Close() }() // it cannot fail
		write := func(text string) {
			if _, err := io.WriteString(w, text); err != nil {
				t.Fatal(err)
			}
		}
		ctx, signal := context.WithCancel(t.Context())
		out := make(chan chunk)
		go readChunks(ctx, r, rowformat.Lines, batchBytes, out)
		write("one\ntwo\nth")
		synctest.Wait()
		select {
		case c := <-out:
			if len(c.records) != 2 {
				t.Errorf("got %v", c.records)
			}
		default:
			t.Error("complete lines were held back")
		}
		write("ree\n")
		signal()
		write("four\nfi") // still in the pipe at the signal
		synctest.Wait()
		if c := <-out; len(c.records) != 2 || string(c.records[0].Data) != "three" || string(c.records[1].Data) != "four" || !errors.Is(c.err, context.Canceled) {
			t.Errorf("after the signal: %v, %v", c.records, c.err)
		}
	})
}

func TestAppendFitsServerLimits(t *testing.T) {
	up := startUp(t, t.TempDir())
	many := strings.Repeat("\n", httpapi.MaxRows+1)
	cli(t, many, "append", "s", "--server", up.url).want(t, exitOK, "262145")
	cli(t, many, "append", "s", "--server", up.url, "--producer", "p", "--sequence", "1").want(t, exitFailed, "--producer")
	cli(t, strings.Repeat("x", maxLineBytes), "append", "s", "--server", up.url).want(t, exitOK, "1 row")
}

func TestRetryFor(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1, 2:
			panic(http.ErrAbortHandler)
		case 3: // a reader, which only --retry-for waits out
			w.WriteHeader(http.StatusNotImplemented)
			return
		}
		_, _ = io.WriteString(w, `{"epoch":1,"first":1,"last":1,"rows":1}`) // the command checks it
	}))
	defer server.Close()
	cli(t, "x\n", "append", "s", "--server", server.URL, "--retry-for", "-1s").want(t, exitUsage, "--retry-for")
	cli(t, "x\n", "append", "s", "--server", server.URL, "--retry-for", "0").want(t, exitUnavailable)
	cli(t, "x\n", "append", "s", "--server", server.URL, "--retry-for", "5m").want(t, exitOK, "1 row")
}

func FuzzReadChunks(f *testing.F) {
	f.Add("a\n\nbcd\r\nlast", uint8(3))
	f.Fuzz(func(t *testing.T, in string, most uint8) {
		out := make(chan chunk)
		go readChunks(t.Context(), iotest.OneByteReader(strings.NewReader(in)), rowformat.Lines, int(most), out)
		var got []byte
		for c := range out {
			for _, line := range c.records {
				got = append(append(got, line.Data...), '\n')
			}
		}
		if in != "" && !strings.HasSuffix(in, "\n") {
			in += "\n"
		}
		if string(got) != in {
			t.Errorf("got %q, want %q", got, in)
		}
	})
}

package cli

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/bulk"
)

// TestInterruptedWaits: the answer to what is under way when the signal comes is waited for, and
// counts.
func TestInterruptedWaits(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			t.Error(err)
		}
		cancel()
		<-ctx.Done()
		_, _ = io.WriteString(w, `{"stream":"s","epoch":1,"first":1,"last":1,"rows":1,"last_token":"e1.t1.1"}`) // it is asked whether it came
	}))
	defer server.Close()
	var out, errs bytes.Buffer
	run(ctx, []string{"append", "s", "--server", server.URL}, streams{in: strings.NewReader("one\n"), out: &out, err: &errs})
	if !strings.Contains(out.String(), "1 row, seq 1 to 1") || strings.Contains(errs.String(), "may have been") {
		t.Errorf("%s%s", &out, &errs)
	}
}

// TestBadLine: what stands before a line that is refused is appended, and said.
func TestBadLine(t *testing.T) {
	up := startUp(t, t.TempDir())
	in := `{"k":"a"}` + "\n" + `{"k":"b"}` + "\n" + "no json\n" + `{"k":"c"}` + "\n"
	cli(t, in, "append", "--key-field", "k", "--server", up.url).
		want(t, exitFailed, "line 3: not a JSON object", "2 rows into 2 streams", "acknowledged before the error: 2 rows")
	cli(t, "one\n"+strings.Repeat("x", bulk.MaxLineBytes+1), "append", "s", "--server", up.url).
		want(t, exitFailed, "line 2: longer than", "acknowledged before the error: 1 row")
	cli(t, "", "append", "s", "--server", up.url).want(t, exitOK, "no rows")
}

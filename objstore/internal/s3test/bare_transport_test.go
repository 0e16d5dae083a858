//go:build unix

package s3test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// hangUpEarly starts a server that sends response and closes the connection without reading the body.
func hangUpEarly(t *testing.T, response string) Target {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		if _, err := io.WriteString(conn, response); err != nil {
			t.Error(err)
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return Target{Endpoint: server.Listener.Addr().String(), Bucket: "bucket", AccessKey: "dummy", SecretKey: "dummy"}
}

func TestBareClientsReportAnEarlyRefusal(t *testing.T) {
	const refusal = "HTTP/1.1 412 Precondition Failed\r\nContent-Length: 46\r\n\r\n<Error><Code>PreconditionFailed</Code></Error>"
	body := strings.Repeat("x", 256<<10)
	for response, want := range map[string]string{refusal: "412 PreconditionFailed", "": silence} {
		to := hangUpEarly(t, response)
		for _, client := range []bare{miniClient(t, to), sdkClient(to)} {
			for range 50 {
				if _, got := client.put("k", body, cond{none: "*"}); !strings.HasPrefix(got, want) {
					t.Errorf("%s: got %q, want %q", client.name(), got, want)
					break
				}
			}
		}
	}
}

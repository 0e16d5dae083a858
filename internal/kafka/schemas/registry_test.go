package schemas

import (
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/testport"
)

func framed(id int, data string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), data...)
}

// fakeRegistry is a transport with a response for each path.
type fakeRegistry struct {
	bodies   map[string]string
	delay    time.Duration
	requests atomic.Int32
}

func (f *fakeRegistry) RoundTrip(r *http.Request) (*http.Response, error) {
	f.requests.Add(1)
	select {
	case <-time.After(f.delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	body, ok := f.bodies[r.URL.EscapedPath()]
	if !ok {
		w.WriteHeader(http.StatusNotFound)
	}
	fmt.Fprint(w, body)
	return w.Result(), nil
}

func mustOpen(t *testing.T, address string) *Registry {
	t.Helper()
	r, err := Open(address)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func registered(format, text string, subjects ...string) string {
	var refs []string
	for _, s := range subjects {
		refs = append(refs, fmt.Sprintf(`{"name":%q,"subject":%[1]q,"version":1}`, s))
	}
	return fmt.Sprintf(`{"schemaType":%q,"schema":%q,"references":[%s]}`, format, text, strings.Join(refs, ","))
}

func openFake(t *testing.T) (*Registry, *fakeRegistry) {
	fake := &fakeRegistry{bodies: map[string]string{
		"/schemas/ids/1":                   registered("", `"int"`),
		"/schemas/ids/1/versions":          `[{"subject":"orders-eu-value","version":1}]`,
		"/schemas/ids/2":                   registered("", `["x.A","y.B"]`, "x.A", "y.B"),
		"/subjects/x.A/versions/1":         registered("", `{"type":"record","name":"x.A","fields":[{"name":"b","type":"y.B"}]}`, "y.B"),
		"/subjects/y.B/versions/1":         registered("", `{"type":"enum","name":"B","namespace":"y","symbols":["S"]}`),
		"/schemas/ids/3":                   registered(formatProtobuf, proto3+`import "a/b.proto"; message M { B B = 1; }`, "a/b.proto"),
		"/subjects/a%2Fb.proto/versions/1": registered(formatProtobuf, proto3+`message B { bool ok = 1; }`),
		"/schemas/ids/4":                   registered(formatJSON, `{"$ref":"other"}`, "other"),
		"/schemas/ids/5":                   registered("", `"loop"`, "loop"),
		"/subjects/loop/versions/1":        registered("", `"loop"`, "loop"),
		"/schemas/ids/6":                   registered("", `"gone"`, "gone"),
		"/schemas/ids/7":                   registered("", `"int"`, "../x"),
		"/schemas/ids/8":                   registered("", strings.Repeat(" ", maxSourceBytes+1)),
		"/schemas/ids/9":                   "<html>",
	}}
	r := mustOpen(t, "http://127.0.0.1")
	r.client.transport = fake
	return r, fake
}

func wantValue(t *testing.T, d *Decoder, id int, data, want string) {
	t.Helper()
	if got := d.Value(t.Context(), framed(id, data)); got.Text+got.Error != want || int(got.ID) != id {
		t.Errorf("schema %d: got %+v, want %s", id, got, want)
	}
}

func TestReferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := openFake(t)
		d := NewDecoder(r, "")
		wantValue(t, d, 2, "\x00\x00", `{"b":"S"}`)
		wantValue(t, d, 3, "\x00\x0a\x02\x08\x01", `{"B":{"ok":true}}`)
		wantValue(t, d, 4, "[ ]", "[]")
		for id, err := range map[int]error{5: errBadSchema, 6: errReference, 7: errBadSchema, 8: errLargeSchema, 9: errResponse, 10: errUnknown} {
			wantValue(t, d, id, "", err.Error())
		}
	})
}

func TestLimitedCallerGetsOnlyItsTopicsSchemas(t *testing.T) {
	r, _ := openFake(t)
	wantValue(t, NewDecoder(r, ""), 1, "\x02", "1")
	wantValue(t, NewDecoder(r, "orders-eu"), 1, "\x02", "1")
	wantValue(t, NewDecoder(r, "orders"), 1, "\x02", errOtherTopic.Error())
	wantValue(t, NewDecoder(r, "orders"), 99, "\x02", errOtherTopic.Error())
}

func TestKeysThatOnlyLookFramed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, fake := openFake(t)
		d := NewDecoder(r, "")
		if got := d.Key(t.Context(), binary.BigEndian.AppendUint64(nil, 42)); got != nil {
			t.Errorf("a small number is framed: %+v", got)
		}
		for id := range 1000 {
			d.Key(t.Context(), framed(100+id, ""))
		}
		wantValue(t, d, 1, "\x02", "1")
		if n := fake.requests.Load(); n != maxMisses+1 {
			t.Errorf("%d requests, want %d", n, maxMisses+1)
		}
		for id := range cachedFailures + 100 {
			NewDecoder(r, "").Key(t.Context(), framed(100+id, ""))
		}
		if r.failures.entries.EstimatedSize() != cachedFailures || r.schemas.entries.EstimatedSize() != 1 {
			t.Errorf("cached %d failures and %d schemas", r.failures.entries.EstimatedSize(), r.schemas.entries.EstimatedSize())
		}
	})
}

func TestHungRegistryGetsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, fake := openFake(t)
		fake.delay = time.Hour
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() {
				for id := range 10 {
					wantValue(t, NewDecoder(r, ""), 1+id, "", errSlow.Error())
				}
			})
		}
		callers.Wait()
		if n := fake.requests.Load(); n != 1 {
			t.Errorf("%d requests, want 1", n)
		}
		fake.delay = 0
		time.Sleep(failureTTL)
		wantValue(t, NewDecoder(r, ""), 1, "\x02", "1")
	})
}

func TestCredentialsCAAndRedirects(t *testing.T) {
	server := testport.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case user != "me" || password != "a/b":
			http.Error(w, password, http.StatusUnauthorized)
		case r.URL.Path == "/api/schemas/ids/1":
			fmt.Fprint(w, registered("", `"int"`))
		default:
			http.Redirect(w, r, "/api/schemas/ids/1", http.StatusFound)
		}
	}))
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	open := func(password, query string) *Decoder {
		return NewDecoder(mustOpen(t, fmt.Sprintf("https://me:%s@%s/api/%s", password, server.Listener.Addr(), query)), "")
	}
	wantValue(t, open("a%2Fb", "?ca="+ca), 1, "\x02", "1")
	wantValue(t, open("a%2Fb", "?ca="+ca), 2, "\x02", "the registry returned HTTP 302")
	wantValue(t, open("wrong", "?ca="+ca), 1, "\x02", "the registry returned HTTP 401")
	wantValue(t, open("a%2Fb", ""), 1, "\x02", errCertificate.Error())
	server.Close()
	wantValue(t, open("a%2Fb", ""), 1, "\x02", errUnreachable.Error())
}

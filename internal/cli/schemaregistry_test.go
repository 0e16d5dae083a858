package cli

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

const registryPassword = "hunter2"

// startSchemaRegistry returns a URL with credentials. Only schema 1 belongs to the topic orders.
func startSchemaRegistry(t *testing.T) string {
	bodies := map[string]string{
		"1":          fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"O","fields":[{"name":"id","type":"long"},{"name":"note","type":"string"}]}`),
		"1/versions": `[{"subject":"orders-value","version":1}]`,
		"2":          `{"schemaType":"PROTOBUF","schema":"message M { optional bool hidden = 1; }"}`,
		"2/versions": `[{"subject":"salaries-value","version":1}]`,
		"3":          `{"schemaType":"JSON","schema":"{}"}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := bodies[strings.TrimPrefix(r.URL.Path, "/schemas/ids/")]
		if _, password, _ := r.BasicAuth(); !ok || password != registryPassword {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	return fmt.Sprintf("http://me:%s@%s", registryPassword, server.Listener.Addr())
}

// framedRecords returns three envelopes: Avro with a JSON key, Protobuf, and an unknown schema.
func framedRecords() string {
	frame := func(id byte, data string) string {
		return base64.StdEncoding.EncodeToString(append([]byte{0, 0, 0, 0, id}, data...))
	}
	return fmt.Sprintf(`{"key_base64":%q,"payload_base64":%q}
{"payload_base64":%q}
{"payload_base64":%q}`, frame(3, `"\u00e9"`), frame(1, "\x82\x80\x80\x80\x80\x80\x80\x20\x10<u>x</u>"), frame(2, "\x00\x08\x01"), frame(9, "\xff"))
}

func readDecoded(t *testing.T, url, token string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	stopOnError(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Strandline-Decode": {"true"}}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	stopOnError(t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	stopOnError(t, err)
	return string(body)
}

func TestDecodedReadsKeepToTheTokensLimits(t *testing.T) {
	t.Parallel()
	keys := newKeyring(t, "all append,read,admin", "team view --streams topics/orders/", "other view --streams other/")
	tier := with(shared(t), "--token-file", keys.file, "--kafka", "127.0.0.1:0", "--schema-registry", startSchemaRegistry(t))
	a, b := startWriter(t, tier, t.TempDir(), "--shards", "0-1"), startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	via := []string{"--server", a.url, "--token-from", keys.from("all")}
	cli(t, "", with(via, "topics", "create", "orders")...).want(t, exitOK)
	cli(t, framedRecords(), with(via, "append", "topics/orders/0", "--format", "envelope")...).want(t, exitOK)
	for _, c := range []struct{ token, query, want, never string }{
		{"all", "", "hidden", registryPassword},
		{"all", "contains=HIDDEN&limit=1&paged=true", `"rows":2,"more":true`, "note"},
		{"all", "contains=", "invalid-request", "searched"},
		{"all", "contains=x&follow=true&paged=true", "invalid-request", "searched"},
		{"team", "", "9007199254740993", "hidden"},
		{"team", "follow=true&limit=3", "9007199254740993", "hidden"},
		{"team", "contains=hidden&paged=true", `"undecoded":3`, "payload"},
		{"all", "where=hidden=true", "payload_schema", "note"},
		{"team", "where=id=9007199254740993&follow=true&limit=1", "note", "hidden"},
		{"team", "where=hidden=true&paged=true", `"uncertain":true`, "payload"},
		{"other", "contains=id", "forbidden", "searched"},
	} {
		for _, server := range []string{a.url, b.url} { // one of them forwards
			got := readDecoded(t, server+"/v1/streams/topics%2Forders%2F0/rows?"+c.query, keys.tokens[c.token])
			if !strings.Contains(got, c.want) || strings.Contains(got, c.never) {
				t.Errorf("%+v: got %s", c, got)
			}
		}
	}
	if strings.Contains(fmt.Sprint(a.errs, b.errs), registryPassword) {
		t.Error("a log has the password")
	}
}

func TestEraseDecodesWithTheRegistry(t *testing.T) {
	t.Parallel()
	registry, dir := startSchemaRegistry(t), t.TempDir()
	up := startUp(t, dir, "--kafka", "127.0.0.1:0", "--schema-registry", registry)
	cli(t, "", "topics", "create", "orders", "--server", up.url).want(t, exitOK)
	cli(t, framedRecords(), "append", "topics/orders/0", "--format", "envelope", "--ack", "shared", "--server", up.url).want(t, exitOK)
	erase := []string{"erase", "--topic", "orders", "--dry-run", "--json"}
	for _, route := range [][]string{{"--server", up.url}, {"--dir", dir, "--schema-registry", registry}} {
		for _, match := range [][]string{{"--where", "id=9007199254740993"}, {"--contains", "9007199254740993"}} {
			cli(t, "", slices.Concat(erase, route, match)...).want(t, exitDamage, `"streams": 1,`, `"unchecked": 1,`)
		}
	}
}

func TestDecodedReadWithoutARegistryHasTheID(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--kafka", "127.0.0.1:0")
	cli(t, "", "topics", "create", "orders", "--server", up.url).want(t, exitOK)
	cli(t, framedRecords(), "append", "topics/orders/0", "--format", "envelope", "--server", up.url).want(t, exitOK)
	rows := up.url + "/v1/streams/topics%2Forders%2F0/rows"
	if got := readDecoded(t, rows, ""); !strings.Contains(got, `"payload_schema":{"id":2,"error"`) || !strings.Contains(got, "--schema-registry") {
		t.Errorf("got %s", got)
	}
	if got := string(fetchOK(t, http.MethodGet, rows, "", "")); strings.Contains(got, "_schema") {
		t.Errorf("a plain read has changed: %s", got)
	}
}

func TestConfigHidesRegistryCredentials(t *testing.T) {
	t.Parallel()
	cli(t, "", "config", "up", "--json", "--", "--dir", t.TempDir(), "--schema-registry", "https://me:hunter2@127.0.0.1").want(t, exitOK, "https://me:set@127.0.0.1")
	for credentials, valid := range map[string]bool{
		"https://me:hunter2": true, "https://hunter2": true,
		"https://me:1/hunter2": false, "https://me:#hunter2": false, "https://me:?hunter2": false, "https://me:%hunter2": false, "me:/hunter2": false,
	} {
		got := cli(t, "", "config", "up", "--", "--dir", t.TempDir(), "--schema-registry", credentials+"@127.0.0.1")
		if text := fmt.Sprint(got); strings.Contains(text, registryPassword) || !strings.Contains(text, "schema-registry") || (got.code == exitOK) != valid {
			t.Errorf("%s: got %s", credentials, text)
		}
	}
}

func TestConfigChecksTheRegistrysCA(t *testing.T) {
	t.Parallel()
	got := cli(t, "", "config", "--check", "up", "--", "--dir", t.TempDir(), "--schema-registry", "https://me:hunter2@127.0.0.1?ca=absent.crt")
	if text := fmt.Sprint(got); got.code == exitOK || !strings.Contains(text, "absent.crt") || strings.Contains(text, registryPassword) {
		t.Errorf("got %s", text)
	}
}

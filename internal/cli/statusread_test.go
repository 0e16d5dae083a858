package cli

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

func TestStatusNamesWhatHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the time limit of status")
	}
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // connections wait in its backlog
	stopOnError(t, err)
	defer func() { _ = silent.Close() }()
	address, dir := silent.Addr().String(), t.TempDir()
	var direct, served result
	var running sync.WaitGroup
	running.Go(func() {
		direct = cli(t, "", "status", "--dir", dir, "--log-level", "error", "--catalog", "postgres://u@"+address+"/db?sslmode=disable&connect_timeout=60")
	})
	running.Go(func() { served = cli(t, "", "status", "--server", "http://"+address) })
	running.Wait()
	direct.want(t, exitUnavailable, "database is slow or unreachable")
	served.want(t, exitUnavailable, "--server")
}

func TestIncompleteStatusFails(t *testing.T) {
	t.Parallel()
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"problems":[],"incomplete":{"reason":"out of time","catalog_responds":true}}`))
	}))
	defer slow.Close()
	cli(t, "", "status", "--server", slow.URL).want(t, exitUnavailable, "out of time")
	cli(t, "", "status", "--server", slow.URL, "--json").want(t, exitUnavailable, "out of time")
}

func TestLivenessCarriesTheLatency(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir())
	got, err := writerProbe{&http.Transport{DisableKeepAlives: true}}.Liveness(t.Context(), up.url)
	if err != nil || got.Dependencies.BucketSeconds <= 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}

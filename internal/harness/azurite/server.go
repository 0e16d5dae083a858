//go:build unix

package azurite

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/effort"
)

// The dummy account of every server, and the variable from which the driver reads its key.
const (
	Account     = "emulated"
	Key         = "c3RyYW5kbGluZS10ZXN0LWtleQ=="
	KeyVariable = "AZURE_STORAGE_KEY_EMULATED"
)

// startTimeout allows for a heavily loaded machine.
const startTimeout = 5 * time.Minute

// keepAlive stops the server from closing an idle connection just as a test reuses it. The default is
// five seconds, and Azurite 3.35 ignores --blobKeepAliveTimeout.
const keepAlive = `require(require("path").join(process.argv[1], "../utils/constants")).DEFAULT_BLOB_KEEP_ALIVE_TIMEOUT = 600`

// Server is a running emulator.
type Server struct {
	Address string // host:port
	Client  *service.Client

	process *child.Process
}

// Start runs a server with its log in dir, until Stop.
func Start(ctx context.Context, dir string) (*Server, error) {
	script, err := install(ctx)
	if err != nil {
		return nil, err
	}
	address, err := child.ReserveAddress()
	if err != nil {
		return nil, err
	}
	s := &Server{Address: address.String()}
	if s.Client, err = newClient(s.Address); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "keepalive.cjs"), []byte(keepAlive), 0o644); err != nil {
		return nil, err
	}
	cmd := exec.Command("node", "--require", "./keepalive.cjs", script, "--blobHost", address.IP.String(), "--blobPort", strconv.Itoa(address.Port),
		"--disableTelemetry", "--inMemoryPersistence", "--skipApiVersionCheck", "--silent")
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "AZURITE_ACCOUNTS=" + Account + ":" + Key}
	if s.process, err = child.Launch("azurite", filepath.Join(dir, "azurite.out"), cmd); err != nil {
		return nil, err
	}
	err = child.Poll(ctx, startTimeout, "Azurite serves", func() (bool, error) {
		if s.process.Ended() {
			return false, &child.EndedError{Process: s.process}
		}
		_, err := s.Client.GetProperties(ctx, nil)
		return err == nil, nil
	})
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

func newClient(address string) (*service.Client, error) {
	credential, err := service.NewSharedKeyCredential(Account, Key)
	if err != nil {
		return nil, err
	}
	return service.NewClientWithSharedKeyCredential("http://"+address+"/"+Account, credential, &service.ClientOptions{ClientOptions: policy.ClientOptions{
		Transport: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		Retry:     policy.RetryOptions{MaxRetries: -1},
	}})
}

// Stop ends the server, which loses its data.
func (s *Server) Stop() error { return s.process.Kill() }

// URL names the store at a path, CONTAINER/PREFIX, on a server or a proxy in front of it.
func URL(address, path string) string {
	return "azblob://" + path + "?account=" + Account + "&endpoint=http://" + address + "/" + Account
}

// ForTest runs a server until the test ends, or skips the test under -short.
func ForTest(t *testing.T) *Server {
	t.Helper()
	if testing.Short() {
		t.Skip("needs Azurite")
	}
	effort.OtherStores(t)
	t.Setenv(KeyVariable, Key)
	s, err := Start(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// NewContainer creates a container with a new name.
func (s *Server) NewContainer(t *testing.T) string {
	t.Helper()
	name := strings.ToLower(rand.Text())
	if _, err := s.Client.CreateContainer(t.Context(), name, nil); err != nil {
		t.Fatal(err)
	}
	return name
}

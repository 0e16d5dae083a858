//go:build unix

package cluster

import (
	"context"
	"errors"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/miniostore"
)

const (
	// BucketName is the deployment's bucket in MinIO.
	BucketName = "cluster"
	prefix     = "tier"
	database   = "tier"
)

// Servers selects what a Site runs. The default is MinIO and SQLite.
type Servers struct {
	Postgres bool
	// Standby adds a PostgreSQL replica. The catalog then has no Gate.
	Standby, Synchronous bool
	FileBucket           bool // a directory instead of MinIO
	Azure                bool // Azurite instead of MinIO
	Direct               bool // no proxies, for measurements
	// Managed puts the primary and its standby behind one address, and credentials in files.
	Managed bool
	Binary  string // the command; built if empty
}

// Site is a deployment's directory, bucket, catalog and processes.
type Site struct {
	Servers
	Minio *realstore.Server

	primary, standby        *pgserver.Server
	bucketGate, catalogGate *Gate
	harnessGate             *Gate // the harness's stable address of a managed catalog
	// logins is read-locked by each command, because one that starts with a rejected credential exits.
	logins sync.RWMutex
	proxy  *faultproxy.Proxy // counts requests
	store  *objstore.Store   // bypasses the proxies

	dir, storeURL, catalogURL string
	env                       []string
	started                   atomic.Int64
	closers                   []func() error
	keepPostgresLog           func() error // runs before the first server is closed
}

// Open starts the servers. Close stops them and leaves the files in dir.
func Open(ctx context.Context, dir string, servers Servers) (*Site, error) {
	s := &Site{Servers: servers, dir: dir, env: os.Environ()}
	err := os.MkdirAll(s.Dir("logs"), 0o755)
	if err == nil && s.Binary == "" {
		s.Binary = s.Dir("strandline")
		err = child.Build(ctx, s.Binary)
	}
	if err == nil {
		err = errors.Join(s.startBucket(ctx), s.startCatalog(ctx))
	}
	if err == nil && s.Managed {
		err = s.startManaged(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func minioURL(address string) string {
	return "minio://" + address + "/" + BucketName + "/" + prefix + "?tls=false"
}

func (s *Site) startBucket(ctx context.Context) (err error) {
	var driver objstore.Driver
	if s.FileBucket {
		s.storeURL = "file://" + s.Dir("bucket")
		driver, err = node.OpenDriver(ctx, s.storeURL, node.ModeCreate)
	} else if s.Azure {
		driver, err = s.startAzurite(ctx)
	} else if err = s.startMinio(ctx); err == nil {
		driver, err = s.openMinio(ctx)
	}
	if err != nil {
		return err
	}
	return s.useDriver(driver)
}

func (s *Site) openMinio(ctx context.Context) (objstore.Driver, error) {
	return miniostore.Open(ctx, miniostore.Config{
		Endpoint: s.Minio.Endpoint, Bucket: BucketName, Prefix: prefix, PathStyle: true, AccessKey: s.Minio.AccessKey, SecretKey: s.Minio.SecretKey,
	})
}

func (s *Site) useDriver(driver objstore.Driver) (err error) {
	s.closers = append(s.closers, driver.Close)
	s.store, err = objstore.New(driver, objstore.Config{})
	return err
}

func (s *Site) startMinio(ctx context.Context) (err error) {
	if s.Minio, err = realstore.Start(ctx, realstore.KindMinio, s.Dir("minio")); err != nil {
		return err
	}
	s.closers = append(s.closers, s.Minio.Stop)
	s.env = append(s.env, "MINIO_ROOT_USER="+s.Minio.AccessKey, "MINIO_ROOT_PASSWORD="+s.Minio.SecretKey)
	s.storeURL = minioURL(s.Minio.Endpoint)
	if err := s.Minio.CreateBucket(ctx, BucketName); err != nil || s.Direct {
		return err
	}
	if s.proxy, err = faultproxy.Start(faultproxy.Config{Upstream: s.Minio.URL}); err != nil {
		return err
	}
	s.closers = append(s.closers, s.proxy.Close)
	if s.bucketGate, err = OpenGate(s.proxy.Endpoint()); err != nil {
		return err
	}
	s.closers, s.storeURL = append(s.closers, s.bucketGate.Close), minioURL(s.bucketGate.Address())
	return nil
}

func (s *Site) startCatalog(ctx context.Context) (err error) {
	if !s.Postgres {
		s.catalogURL = s.directCatalog()
		return nil
	}
	if s.primary, err = pgserver.Open(ctx, pgserver.Options{}); err != nil {
		return err
	}
	s.keepPostgresLog = sync.OnceValue(func() error { return os.WriteFile(s.Dir("logs/postgres.txt"), []byte(s.primary.Log()), 0o644) })
	s.closers, s.env = append(s.closers, s.primary.Close, s.keepPostgresLog), append(s.env, "PGPASSWORD="+s.primary.Password())
	if err := s.primary.Recreate(ctx, database); err != nil {
		return err
	}
	if s.Standby {
		if s.standby, err = s.primary.OpenStandby(ctx, s.Synchronous); err != nil {
			return err
		}
		s.closers = append(s.closers, s.standby.Close)
	}
	u, err := url.Parse(s.directCatalog())
	if err != nil {
		return err
	}
	if !s.Direct && !s.Standby {
		if s.catalogGate, err = OpenGate(u.Host); err != nil {
			return err
		}
		s.closers, u.Host = append(s.closers, s.catalogGate.Close), s.catalogGate.Address()
	}
	u.User = url.User(u.User.Username())
	s.catalogURL = u.String()
	return nil
}

// directCatalog is the catalog's URL with its password and without the Gate.
func (s *Site) directCatalog() string {
	switch {
	case s.harnessGate != nil:
		return strings.Replace(pgserver.DSN(database, s.primary), s.primary.Address(), s.harnessGate.Address(), 1)
	case s.Standby:
		return pgserver.DSN(database, s.primary, s.standby)
	case s.Postgres:
		return pgserver.DSN(database, s.primary)
	}
	return "sqlite://" + s.Dir("catalog.db")
}

// Command prepares a command on this deployment. bucket, if set, replaces MinIO's HOST:PORT.
func (s *Site) Command(ctx context.Context, bucket string, args ...string) *exec.Cmd {
	store := s.storeURL
	if bucket != "" {
		store = minioURL(bucket)
	}
	cmd := exec.CommandContext(ctx, s.Binary, slices.Concat(args, []string{"--store", "standard=" + store, "--catalog", s.catalogURL})...)
	cmd.Env, cmd.Dir = s.env, s.dir
	return cmd
}

// Dir is a path in the site's directory.
func (s *Site) Dir(name string) string { return filepath.Join(s.dir, name) }

// Close stops the servers and proxies.
func (s *Site) Close() (err error) {
	for _, stop := range slices.Backward(s.closers) {
		err = errors.Join(err, stop())
	}
	return err
}

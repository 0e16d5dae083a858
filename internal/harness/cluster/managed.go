//go:build unix

package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"
)

const (
	managedRole  = "service"
	passwordFile = "pgpass"
	keyFile      = "aws-credentials"
)

// startManaged adds a synchronous standby, and moves the processes' credentials to files.
func (s *Site) startManaged(ctx context.Context) (err error) {
	if s.harnessGate, err = OpenGate(s.primary.Address()); err != nil {
		return err
	}
	s.closers = append(s.closers, s.harnessGate.Close)
	s.catalogURL = fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable", managedRole, s.catalogGate.Address(), database)
	s.env = append(s.env, "PGPASSFILE="+s.Dir(passwordFile), "AWS_SHARED_CREDENTIALS_FILE="+s.Dir(keyFile), "AWS_EC2_METADATA_DISABLED=true",
		"PGPASSWORD=", "MINIO_ROOT_USER=", "MINIO_ROOT_PASSWORD=", "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_PROFILE=")
	password := rand.Text()
	return errors.Join(s.primary.CreateOwner(ctx, managedRole, database), s.primary.SetPassword(ctx, managedRole, password),
		s.writePassword(password), s.writeKey(), s.addStandby(ctx))
}

func (s *Site) addStandby(ctx context.Context) (err error) {
	if s.standby, err = s.primary.OpenStandby(ctx, true); err == nil {
		s.closers = append(s.closers, s.standby.Close, s.keepPostgresLog)
	}
	return err
}

func (s *Site) writePassword(password string) error {
	return s.replaceFile(passwordFile, "*:*:*:*:"+password+"\n")
}

func (s *Site) writeKey() error {
	return s.replaceFile(keyFile, fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", s.Minio.AccessKey, s.Minio.SecretKey))
}

func (s *Site) replaceFile(name, text string) error {
	if err := os.WriteFile(s.Dir(name+".new"), []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(s.Dir(name+".new"), s.Dir(name))
}

// managedFaults are events that no process may need a restart for.
func (c *chaos) managedFaults() []fault {
	return []fault{
		{"blackhole PostgreSQL", 1, func() { c.blackhole(c.site.catalogGate, func() {}) }},
		{"blackhole the bucket", 1, func() { c.blackhole(c.site.bucketGate, func() {}) }},
		{"promote the standby", 1, c.promote},
		{"rotate the password", 1, c.rotatePassword},
		{"rotate the bucket key", 1, c.rotateKey},
	}
}

// blackhole silences a gate's connections, and keeps them open until every process has recovered.
func (c *chaos) blackhole(g *Gate, meanwhile func()) {
	before, _ := g.Hits()
	defer g.Blackhole()()
	meanwhile()
	c.until("a request meets silence", func() (bool, error) { n, _ := g.Hits(); return n > before, nil })
	c.awaitRecovery()
}

// awaitRecovery waits until appends, reads and compaction make progress again.
func (c *chaos) awaitRecovery() {
	c.awaitAppends()
	for _, m := range running(c.members()) {
		retry(c.run, m.name+" is ready", func(context.Context) ([]byte, error) {
			return c.fetch(callTimeout, http.MethodGet, m.url()+"/readyz", nil)
		})
	}
	if c.kafka { // it has no follower, and awaitAppends has waited for its transactions to be read
		return
	}
	stream := c.followers[0].stream
	tip := c.ledger.tip(stream)
	c.until("the reader's follower catches up", func() (bool, error) { return c.followers[0].saw(stream, tip), nil })
	for _, was := range retry(c.run, "read the chains", c.catalog.Chains) {
		c.until("the auditor compacts chain "+was.Chain.String(), func() (bool, error) {
			now, err := c.catalog.Chain(c.ctx, was.Chain)
			return err == nil && now.Rewritten >= was.AbsorbedEnd, err
		})
	}
}

// promote fails over without closing any connection, and gives the new primary a standby.
func (c *chaos) promote() {
	old := c.site.primary
	c.blackhole(c.site.catalogGate, c.replacePrimary)
	c.must(errors.Join(old.Close(), c.site.addStandby(c.ctx)))
}

// switchOver is promote, except that open connections are closed and no process needs to be running.
func (c *chaos) switchOver() {
	old := c.site.primary
	c.replacePrimary()
	c.must(errors.Join(old.Close(), c.site.addStandby(c.ctx)))
}

func (r *run) replacePrimary() {
	s := r.site
	s.catalogGate.Silence()
	r.must(s.primary.Kill())
	r.must(s.standby.PromoteNow(r.ctx))
	s.primary = s.standby
	s.harnessGate.Redirect(s.primary.Address())
	s.catalogGate.Redirect(s.primary.Address())
	s.catalogGate.Open()
}

// rotate makes a server reject the old credential for a while before its file is replaced.
func (c *chaos) rotate(revoke, replaceFile func() error) {
	c.site.logins.Lock()
	defer c.site.logins.Unlock()
	c.must(revoke())
	c.event("  the server has the new credential")
	c.sleep(between(c.rng, time.Second, 3*time.Second))
	c.must(replaceFile())
	c.awaitRecovery()
}

func (c *chaos) rotatePassword() {
	s, password := c.site, rand.Text()
	c.rotate(func() error {
		err := s.primary.SetPassword(c.ctx, managedRole, password)
		s.catalogGate.Refuse() // every process must log in again
		s.catalogGate.Open()
		return err
	}, func() error { return s.writePassword(password) })
}

// rotateKey restarts MinIO, which is how its root key is changed.
func (c *chaos) rotateKey() {
	s := c.site
	c.keyRevoked.Store(true)
	defer c.keyRevoked.Store(false)
	c.rotate(func() error {
		s.Minio.AccessKey, s.Minio.SecretKey = rand.Text()[:20], rand.Text()
		return errors.Join(s.Minio.Kill(), s.Minio.Restart(c.ctx))
	}, s.writeKey)
	driver, err := s.openMinio(c.ctx)
	c.must(err)
	c.must(s.useDriver(driver))
}

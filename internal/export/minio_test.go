package export

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
)

func TestMain(m *testing.M) { os.Exit(realstore.Main(m)) }

var errInterrupted = errors.New("interrupted")

// interrupted calls last in place of a publication, and ends the run there.
type interrupted struct {
	Destination
	last func(name string, file staged)
}

func (i interrupted) publish(_ context.Context, name string, file staged) error {
	i.last(name, file)
	return errInterrupted
}

func (s *site) interruptPublication(rows int, last func(name string, file staged)) {
	_, err := Run(s.Context(), &counter{rows: rows}, interrupted{s.to, last}, twoRowsPerFile())
	wantErr(s.T, err, errInterrupted)
}

func newMinioSite(t *testing.T, urlFormat string) (*site, objstore.Driver) {
	server := realstore.Minio(t)
	t.Setenv("AWS_ACCESS_KEY_ID", server.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", server.SecretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	driver, err := node.OpenDriver(t.Context(), fmt.Sprintf(urlFormat, server.Endpoint, server.NewBucket(t)), node.ModeRead)
	wantErr(t, err, nil)
	t.Cleanup(func() { wantErr(t, driver.Close(), nil) })
	to, err := openBucket(driver)
	wantErr(t, err, nil)
	return &site{T: t, to: to}, driver
}

const (
	minioURL = "minio://%s/%s?tls=false"
	s3URL    = "s3://%[2]s?endpoint=http://%[1]s&region=us-east-1&path-style=true"
)

func TestUploadWithoutItsPartsIsWrittenAgain(t *testing.T) {
	for _, urlFormat := range []string{minioURL, s3URL} {
		for step, reached := 1, true; reached; step++ {
			s, driver := newMinioSite(t, urlFormat)
			s.interruptPublication(2, func(name string, file staged) {
				_, err := driver.UploadPart(t.Context(), name, file.ID, 1, strings.NewReader("x"), 1)
				wantErr(t, err, nil)
			})
			reached = s.killAt(step)
			s.export(5, nil)
			s.wantExactly(5)
		}
	}
}

func TestFileMovedOutOfMinioIsNotWrittenAgain(t *testing.T) {
	s, _ := newMinioSite(t, s3URL)
	s.interruptPublication(2, func(name string, file staged) { wantErr(t, s.to.publish(t.Context(), name, file), nil) })
	s.moveFiles()
	s.export(5, ErrMissingFile)
	s.wantExactly(2)
}

func TestDisconnectingDuringACompletion(t *testing.T) {
	files := 40
	if effort.Exhaustive() {
		files = 1000
	}
	s, _ := newMinioSite(t, s3URL)
	// The delay adapts, so that it stays near the moment at which MinIO publishes.
	delay := time.Millisecond
	for rows := 1; rows <= files; rows++ {
		s.interruptPublication(rows, func(name string, file staged) {
			ctx, cancel := context.WithTimeout(t.Context(), delay)
			defer cancel()
			if err := s.to.publish(ctx, name, file); err != nil {
				delay += delay / 10
				return
			}
			delay /= 2
		})
		s.export(rows, nil)
	}
	// MinIO can continue a disconnected completion after the upload is aborted, and list it again.
	s.wantRows(files)
}

func TestNewExportInsideAnotherInABucketIsRefused(t *testing.T) {
	server := realstore.Minio(t)
	t.Setenv("AWS_ACCESS_KEY_ID", server.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", server.SecretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	name := server.NewBucket(t)
	open := func(prefix string) (Destination, error) {
		return Open(t.Context(), fmt.Sprintf(s3URL, server.Endpoint, name+prefix), nil)
	}
	for _, prefix := range []string{"/logs/earlier", "/logs", "/logs2", "/logs/earlier", "/logs"} {
		to, err := open(prefix)
		wantErr(t, err, nil)
		(&site{T: t, to: to, by: ByDay}).export(1, nil)
		wantErr(t, to.Close(), nil)
	}
	for _, prefix := range []string{"/logs/a/b", "/logs/day=1970-01-01/"} {
		_, err := open(prefix)
		wantErr(t, err, ErrWrongDestination)
	}
}

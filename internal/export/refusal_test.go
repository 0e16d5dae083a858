package export

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

const refusalText = "400 the store's own words"

// refusing fails every completion while kind is set.
type refusing struct {
	objstore.Driver
	kind error
	// dropsUpload makes the upload disappear first.
	dropsUpload bool
}

func (d *refusing) Complete(ctx context.Context, key, id string, parts []objstore.Part, o objstore.PutOptions) (objstore.Info, error) {
	if d.kind == nil {
		return d.Driver.Complete(ctx, key, id, parts, o)
	}
	if d.dropsUpload {
		if err := d.Abort(ctx, key, id); err != nil {
			return objstore.Info{}, err
		}
	}
	return objstore.Info{}, &objstore.Error{Op: string(objstore.OpComplete), Key: key, Kind: d.kind, Err: errors.New(refusalText)}
}

func (s *site) wantRefusal(o Options, kind error) {
	s.Helper()
	_, err := Run(s.Context(), &counter{rows: 3}, s.to, o)
	wantErr(s.T, err, kind)
	if !strings.Contains(err.Error(), refusalText) {
		s.Errorf("the error omits the store's response: %v", err)
	}
}

func newRefusingSite(t *testing.T, driver *refusing) *site {
	driver.Driver = newMemory()
	to, err := openBucket(driver)
	wantErr(t, err, nil)
	return &site{T: t, to: to}
}

func TestARefusedFileNeverCountsAsExported(t *testing.T) {
	for _, kind := range []error{objstore.ErrInvalid, objstore.ErrConflict} {
		driver := &refusing{kind: kind}
		s := newRefusingSite(t, driver)
		for _, answer := range []MissingFile{"", FileMoved, FileLost} {
			o := twoRowsPerFile()
			o.MissingFile = answer
			s.wantRefusal(o, errPartsLost)
		}
		driver.kind = nil
		s.export(3, nil)
		s.wantExactly(3)
	}
}

func TestAMissingFileIsReportedWithTheStoresResponse(t *testing.T) {
	s := newRefusingSite(t, &refusing{kind: objstore.ErrInvalid, dropsUpload: true})
	s.wantRefusal(twoRowsPerFile(), ErrMissingFile)
}

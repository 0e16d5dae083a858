package auditor

import (
	"cmp"
	"errors"

	"github.com/strandline/strandline/objstore"
)

// keeping is a bucket setting that preserves deleted data.
type keeping struct {
	setting string // completes "the bucket has"
	caveat  string // for an operator who accepted it
	fix     string
}

// keptBy returns the first such setting that is known to be on.
func keptBy(s objstore.Settings) (keeping, bool) {
	switch {
	case s.Retention != "":
		return keeping{
			setting: s.Retention,
			caveat:  "the bucket has " + s.Retention + ", so deleted data may remain",
			fix:     cmp.Or(s.Advice["ObjectLock"], "remove it"),
		}, true
	case s.Versioning == "Enabled" || s.ObjectLock: // S3's object lock implies versioning
		return keeping{
			setting: "versioning enabled",
			caveat:  "versioning is enabled, so old versions remain until you remove them",
			fix:     cmp.Or(s.Advice["Versioning"], "suspend versioning and remove the noncurrent versions"),
		}, true
	case s.SoftDelete > 0:
		return keeping{
			setting: "soft delete enabled",
			caveat:  "soft delete is enabled, so deleted objects remain until its period ends",
			fix:     cmp.Or(s.Advice["SoftDelete"], "turn soft delete off"),
		}, true
	}
	return keeping{}, false
}

// unreadSetting returns the error of a setting that may preserve deleted data and could not be read,
// and what that means for a purge. An error that a retry may cure comes first.
func unreadSetting(s objstore.Settings) (caveat string, err error) {
	for _, setting := range []struct{ field, name string }{{"Versioning", "versioning"}, {"SoftDelete", "soft delete"}} {
		unknown, advice := s.Unknown[setting.field], s.Advice[setting.field]
		storeLacksIt := errors.Is(unknown, objstore.ErrUnsupported) && advice == ""
		if unknown == nil || storeLacksIt {
			continue
		}
		if !isPermanent(unknown) {
			return "", unknown
		}
		if err != nil {
			continue
		}
		caveat, err = uncheckedVersioning, unknown
		if advice != "" {
			caveat = setting.name + " could not be checked, so deleted data may remain: " + unknown.Error()
		}
	}
	return caveat, err
}

const uncheckedVersioning = "versioning could not be checked, so old versions may remain; allow reading the bucket's settings (on S3, s3:GetBucketVersioning)"

func isPermanent(err error) bool {
	return errors.Is(err, objstore.ErrDenied) || errors.Is(err, objstore.ErrInvalid) || errors.Is(err, objstore.ErrUnsupported)
}

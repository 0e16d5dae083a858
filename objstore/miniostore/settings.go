package miniostore

import (
	"context"
	"encoding/xml"
	"slices"
	"sync"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// Settings asks what the bucket's owner configured, with three requests at once: a start
// waits for them. What was refused stands in Unknown.
func (d *Driver) Settings(ctx context.Context) (objstore.Settings, error) {
	var (
		bucket                        = d.space.Bucket
		wg                            sync.WaitGroup
		versioning                    minio.BucketVersioningConfiguration
		lock                          string
		config                        *lifecycle.Configuration
		versioningErr, lockErr, lcErr error
	)
	versioningCtx, versioningEx := begin(ctx, s3wire.OpSettings)
	lockCtx, lockEx := begin(ctx, s3wire.OpSettings)
	lcCtx, lcEx := begin(ctx, s3wire.OpSettings)
	lcEx.KeepBody = true
	wg.Go(func() { versioning, versioningErr = d.core.GetBucketVersioning(versioningCtx, bucket) })
	wg.Go(func() { lock, _, _, _, lockErr = d.core.GetObjectLockConfig(lockCtx, bucket) })
	wg.Go(func() { config, lcErr = d.core.GetBucketLifecycle(lcCtx, bucket) })
	wg.Wait()

	asked := s3wire.NewAsked(d.space)
	asked.Versioning(versioningEx, versioning.Status, versioningErr)
	asked.ObjectLock(lockEx, lock == minio.Enabled, lockErr)
	rules := rulesOf(config)
	if lcErr == nil {
		lcErr = markArchiving(rules, lcEx.Document())
	}
	asked.Lifecycle(lcEx, rules, lcErr)
	return asked.Result()
}

func rulesOf(config *lifecycle.Configuration) []s3wire.Rule {
	if config == nil {
		return nil
	}
	var out []s3wire.Rule
	for _, r := range config.Rules {
		out = append(out, s3wire.Rule{
			ID: r.ID, Prefix: prefixOf(r), Enabled: r.Status == minio.Enabled,
			Expires:         !r.Expiration.IsDaysNull() || !r.Expiration.IsDateNull() || !r.AllVersionsExpiration.IsNull(),
			AbortsAfterDays: int(r.AbortIncompleteMultipartUpload.DaysAfterInitiation),
			NeedsTag:        r.RuleFilter.Tag.Key != "" || slices.ContainsFunc(r.RuleFilter.And.Tags, func(tag lifecycle.Tag) bool { return tag.Key != "" }),
		})
	}
	return out
}

// markArchiving reads the transitions from the response itself, because minio-go keeps only
// the last one of each rule.
func markArchiving(rules []s3wire.Rule, document []byte) error {
	var config struct {
		Rule []struct {
			Classes []string `xml:"Transition>StorageClass"`
		}
	}
	if err := xml.Unmarshal(document, &config); err != nil {
		return err
	}
	for i := range min(len(rules), len(config.Rule)) {
		rules[i].Transitions = slices.ContainsFunc(config.Rule[i].Classes, s3wire.NeedsRestore)
	}
	return nil
}

// prefixOf is where a rule's prefix stands, in one of three places.
func prefixOf(r lifecycle.Rule) string {
	switch {
	case r.RuleFilter.And.Prefix != "":
		return r.RuleFilter.And.Prefix
	case r.RuleFilter.Prefix != "":
		return r.RuleFilter.Prefix
	default:
		return r.Prefix
	}
}

package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/printable"
)

const aclsPerRequest = 1000

// aclPlan is what --acls adds to the target.
type aclPlan struct {
	missing  []binding
	present  int
	inTarget int      // including those that the source lacks
	users    []string // without a password in the target
}

// copyACLs only adds. It needs an imported topic, which shows that the target is not the real source.
func (r *run) copyACLs(ctx context.Context) error {
	if !r.ACLs {
		return nil
	}
	topics := slices.Concat(sortedKeys(r.copying), sortedKeys(r.finished))
	if len(topics) == 0 {
		r.report(Warning, "", "no ACLs were copied, because no topic is imported; use --acls again once one is")
		return nil
	}
	p, err := r.planACLs(ctx, topics)
	if err != nil {
		return err
	}
	// All Denies are stored first, so that neither an error nor a crash leaves an Allow without them.
	denies := slices.DeleteFunc(slices.Clone(p.missing), binding.allows)
	for _, part := range [][]binding{denies, without(p.missing, denies)} {
		for page := range slices.Chunk(part, aclsPerRequest) {
			if err := r.target.createACLs(ctx, page); err != nil {
				return err
			}
		}
	}
	r.report(CopiedACLs, "", fmt.Sprintf("Copied %s; the target already had %d.", printable.Count(len(p.missing), "ACL"), p.present))
	if len(p.users) > 0 {
		r.report(CopiedACLs, "", PasswordAdvice(p.users))
	}
	return nil
}

// PasswordAdvice lists users that have no password in the target.
func PasswordAdvice(users []string) string {
	return "Passwords cannot be copied. Set one in the target with kafka-configs.sh for each of these users, unless it has a certificate or uses OAuth: " + strings.Join(users, "; ")
}

func (r *run) planACLs(ctx context.Context, topics []string) (p aclPlan, _ error) {
	inSource, err := r.source.acls(ctx)
	if errors.Is(err, kerr.SecurityDisabled) {
		r.report(Warning, "", "the source has no authorizer, so it has no ACLs; in Strandline, a user without ACLs has no access")
	} else if err != nil {
		return p, err
	}
	inTarget, err := r.target.acls(ctx)
	if err != nil {
		return p, err
	}
	wanted, warnings := supportedACLs(r.selectACLs(inSource, topics))
	if extra := without(aclsForTopics(inTarget, topics), inSource); len(extra) > 0 {
		warnings = append(warnings, "the target keeps these ACLs, which the source lacks; delete any that were revoked: "+someOf(describeACLs(extra)))
	}
	for _, warning := range warnings {
		r.report(Warning, "", warning)
	}
	p.missing = without(wanted, inTarget)
	p.present = len(wanted) - len(p.missing)
	p.inTarget = len(inTarget)
	p.users, err = r.usersWithoutPassword(ctx, wanted)
	return p, err
}

func (r *run) selectACLs(all []binding, topics []string) []binding {
	if len(r.Topics) > 0 {
		return aclsForTopics(all, topics)
	}
	// In the target, a topic that could not be imported may be somebody else's.
	return slices.DeleteFunc(slices.Clone(all), func(b binding) bool {
		namesTopic := b.resource == kmsg.ACLResourceTypeTopic && b.pattern == kmsg.ACLResourcePatternTypeLiteral
		return b.allows() && namesTopic && r.failed[b.name] != nil
	})
}

func (r *run) usersWithoutPassword(ctx context.Context, acls []binding) ([]string, error) {
	users := map[string]bool{}
	for _, b := range acls {
		if b.allows() {
			users[strings.TrimPrefix(b.principal, userPrefix)] = true
		}
	}
	if len(r.Topics) == 0 || users["*"] {
		inSource, err := r.source.scramUsers(ctx)
		if err != nil {
			r.report(Warning, "", "only users that an ACL names are listed: "+err.Error())
		}
		for _, name := range inSource {
			users[name] = true
		}
	}
	inTarget, err := r.target.scramUsers(ctx)
	for _, name := range append(inTarget, "*", "ANONYMOUS") {
		delete(users, name)
	}
	return sortedKeys(users), err
}

func (c *cluster) scramUsers(ctx context.Context) (names []string, err error) {
	err = c.Retry(ctx, "listing users", func(ctx context.Context) error {
		resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		for _, user := range resp.Results {
			names = append(names, user.User)
		}
		return codeError(resp.ErrorCode, resp.ErrorMessage)
	})
	return names, err
}

func (c *cluster) acls(ctx context.Context) (all []binding, err error) {
	req := kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	err = c.Retry(ctx, "listing ACLs", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			for _, a := range r.ACLs {
				all = append(all, binding{r.ResourceType, r.ResourcePatternType, r.ResourceName, a.Principal, a.Host, a.Operation, a.PermissionType})
			}
		}
		return codeError(resp.ErrorCode, resp.ErrorMessage)
	})
	return all, err
}

func (t target) createACLs(ctx context.Context, acls []binding) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, b := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: b.resource, ResourcePatternType: b.pattern, ResourceName: b.name,
			Principal: b.principal, Host: b.host, Operation: b.operation, PermissionType: b.permission,
		})
	}
	return t.Retry(ctx, "creating ACLs", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		if len(resp.Results) != len(acls) {
			return errOmitted
		}
		for i, r := range resp.Results {
			if err := codeError(r.ErrorCode, r.ErrorMessage); err != nil {
				return fmt.Errorf("%s: %w", acls[i], err)
			}
		}
		return nil
	})
}

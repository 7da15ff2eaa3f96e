package adminapi

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// UpdateFeatures (57), versions 0 to 2 (KIP-584; v1 validation, KIP-778; v2 one error for all, KIP-1022).

// The features that ApiVersions announces.
const (
	// FeatureGroups is always at level 1, which has the consumer protocol (KIP-848).
	FeatureGroups = "group.version"
	// FeatureTransactions is always at level 2 (KIP-890).
	FeatureTransactions = "transaction.version"
	// FeatureShares is always at level 2 (KIP-932, KIP-1191).
	FeatureShares = "share.version"
	// FeatureStreams is always at level 1 (KIP-1071).
	FeatureStreams = "streams.version"
	// FeatureEligibleLeaders is always at level 1 (KIP-966).
	FeatureEligibleLeaders = "eligible.leader.replicas.version"
	// FeatureMetadata is always at MetadataVersion. Tools infer a release of Kafka from it, and hide features without it.
	FeatureMetadata = "metadata.version"
	// FeatureLevel is cluster.Level.
	FeatureLevel = "millrace.version"
)

// MetadataVersion is Kafka's 4.0-IV3. Tools look the level up in a table, and treat one that is newer than they are as missing. Of
// the later levels, clients need only those for share and streams groups, which have features of their own.
const MetadataVersion = 25

// UpdateFeatures makes all updates or none.
func (s *Service) UpdateFeatures(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.UpdateFeaturesRequest)
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	resp.ErrorCode, resp.ErrorMessage = s.updateFeatures(r, req)
	if resp.ErrorCode == errcode.None {
		for _, u := range req.FeatureUpdates {
			resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: u.Feature})
		}
	}
	return resp
}

func (s *Service) updateFeatures(r *call.Request, req *kmsg.UpdateFeaturesRequest) (int16, *string) {
	const upgrade, unsafeDowngrade = 1, 3
	var command cluster.RaiseLevel
	var seen call.Seen[string]
	for _, u := range req.FeatureUpdates {
		refusal := ""
		switch {
		case seen.Again(u.Feature):
			return errcode.InvalidRequest, call.TextOrNull(u.Feature + " is named more than once")
		case r.Version >= 1 && (u.UpgradeType < upgrade || u.UpgradeType > unsafeDowngrade):
			refusal = fmt.Sprintf("there is no upgrade type %d", u.UpgradeType)
		case u.Feature == FeatureMetadata && u.MaxVersionLevel == MetadataVersion:
		case u.Feature == FeatureGroups && u.MaxVersionLevel == 1:
		case u.Feature == FeatureTransactions && u.MaxVersionLevel == 2:
		case u.Feature == FeatureShares && u.MaxVersionLevel == 2:
		case u.Feature == FeatureStreams && u.MaxVersionLevel == 1:
		case u.Feature == FeatureEligibleLeaders && u.MaxVersionLevel == 1:
		case u.Feature != FeatureLevel:
			refusal = fmt.Sprintf("only %s can be updated, not %s", FeatureLevel, u.Feature)
		case u.MaxVersionLevel < 1 || u.MaxVersionLevel > math.MaxUint8,
			!s.node.Clustered() && u.MaxVersionLevel > int16(cluster.LevelMax):
			refusal = fmt.Sprintf("%s has no level %d", FeatureLevel, u.MaxVersionLevel)
		case u.UpgradeType > upgrade && u.MaxVersionLevel > int16(s.node.Image().Level):
			refusal = "a downgrade cannot raise the level"
		default:
			command.Level = cluster.Level(u.MaxVersionLevel)
		}
		if refusal != "" {
			return errcode.InvalidUpdateVersion, call.TextOrNull(refusal)
		}
	}
	if command.Level == 0 {
		return errcode.None, nil
	}
	if req.ValidateOnly {
		return onlyOutcome(s.node.Image().Check(command))
	}
	ctx, cancel := r.Deadline(req.TimeoutMillis)
	defer cancel()
	return onlyOutcome(s.node.Controller.RaiseLevel(ctx, command))
}

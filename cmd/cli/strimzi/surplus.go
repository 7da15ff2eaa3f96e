package strimzi

import (
	"fmt"
	"path"
	"slices"

	"millrace/access/acl"
)

// This file decides what may be deleted: items beyond those that a resource declares, and resources that have left the files.

const prunable = "left the files: --prune deletes it"

// surplus returns the steps for the items that a resource has beyond those of its document d, which is nil if it has left the
// files. A document whose authentication has changed grants its old principal nothing.
func (p *Plan) surplus(id ID, d *Declared) (steps []Step) {
	own, _ := p.ownClaim(id)
	declared := d != nil
	if declared && d.label != own.Label &&
		slices.ContainsFunc(p.files.skipped, func(s *Declared) bool { return s.ID == id && s.label == own.Label }) {
		own = Claim{} // The document for another label has applied those items, and is still there.
	}
	actual, exact := p.cluster.Resources[id], p.options.Exact && declared
	for _, item := range actual.sorted() {
		claimed := own.covers(item)
		// A path is an owner only by default, and changes with the checkout. It must not keep a right from being revoked.
		other := p.otherOwner(id, func(c Claim) bool { return c.covers(item) && !(exact && isPath(c.Owner)) })
		step := Step{Action: Keep, Item: item, Old: actual[item]}
		switch {
		case item.Type <= Replicas || declared && d.ID == id && d.Items.Has(item) || item.Type == Password && p.protects(id):
			continue
		case !claimed && (!declared || item.Type == Password || isThrottle(item)):
			continue // A KafkaUser without authentication says nothing about the password.
		case other != "" && !claimed && !exact:
			p.noteShared(d, item, other)
			continue
		case other != "":
			step.Reason = "owner " + other + " declares it"
			p.HeldRight = p.HeldRight || isRight(item)
		default:
			step.Action, step.Reason = p.judge(id, item, declared, claimed)
			if step.Action == Keep && claimed {
				p.wanted[id] = append(p.wanted[id], item.String())
			}
		}
		steps = append(steps, step)
	}
	return steps
}

// noteShared tells of a right that only another owner has applied. Owners may share a user, so it is no drift without --exact.
func (p *Plan) noteShared(d *Declared, item Item, owner string) {
	if !isRight(item) {
		return
	}
	remedy := "revoke it as that owner"
	if isPath(owner) {
		remedy = "--exact deletes it"
		p.sharedRights++
	}
	p.Warnings = append(p.Warnings, Note{d.Place,
		fmt.Sprintf("%s also has %s, which owner %s has applied: if it is not wanted, %s", item.Rule.Principal, item, owner, remedy)})
}

// judge decides on an item that no file declares. declared is whether its resource is still in the files, and claimed whether this
// owner has applied the item before.
func (p *Plan) judge(id ID, item Item, declared, claimed bool) (_ Action, reason string) {
	loss, exact := p.cluster.lossWithout(id.Name, item), p.options.Exact && declared
	needed := id == ID{User, p.options.Login} && // The command could not run again without it.
		(item.Type == Password || !p.isSuper(id) && (p.declared[id] == nil || !claimed && item.Rule.Permission == acl.Allow))
	switch {
	case !claimed && loss != "":
		return Keep, "no record that apply set it: " + loss + ", so declare the value that you want, or delete it by hand"
	case !claimed && !exact:
		return Keep, "no record that apply set it: add it to the files, or --exact deletes it"
	case declared && !exact && !p.options.Prune:
		return Keep, "left the files: --exact or --prune deletes it"
	case !declared && !p.options.Prune:
		return Keep, prunable
	case needed:
		return Keep, "this command's login: apply as another user"
	case item.Type == Password && p.mayBeSuper(id):
		return Keep, "counts as a super user: `millrace user delete` deletes it"
	}
	return Remove, loss
}

// planUndeclared decides on a resource that the owner has claimed and that this run does not declare.
func (p *Plan) planUndeclared(own Claim) {
	if p.isSpared(own) {
		return
	}
	change := Change{ID: own.ID, Action: Remove}
	switch other := p.otherOwner(own.ID, func(Claim) bool { return true }); {
	case own.Kind == User:
		change.Declared = p.retyped(own)
		change.Steps = p.surplus(own.ID, change.Declared)
		if len(change.Steps) == 0 {
			return
		}
		change.Action = actionOf(change.Steps, Remove)
	case other != "":
		change.Action, change.Reason = Keep, "left the files, and is handed over to "+other+", which has declared it too"
	case !p.options.Prune:
		change.Action, change.Reason, p.wanted[own.ID] = Keep, prunable+", with all its records", own.Items
	}
	if change.Action == Remove && change.Declared == nil {
		p.checkDeletion(own)
	}
	if own.Kind == Topic && own.Object == "" && (!isPath(own.Owner) || p.files.StrimziCluster != "") {
		p.Warnings = append(p.Warnings, Note{Place{File: ClaimsTopic}, own.ID.String() + " counts as removed, but an older millrace has " +
			"recorded it, without its paths and label: if it still has a file, apply that once without --prune"})
	}
	p.Changes = append(p.Changes, change)
}

// checkDeletion turns the signs that the file of a resource is missing or damaged into faults. Each is reported once.
func (p *Plan) checkDeletion(own Claim) {
	var doubts []Note
	if !p.deletes {
		doubts, p.deletes = slices.Clone(p.files.doubts), true
	}
	for _, name := range p.files.foreign {
		if path.Base(name) == path.Base(own.File) && !slices.ContainsFunc(p.Faults, func(n Note) bool { return n.Place.File == name }) {
			doubts = append(doubts, Note{Place{File: name}, "its file holds no Kubernetes object, as after a failed download: restore or remove it"})
		}
	}
	for _, doubt := range doubts {
		p.Faults = append(p.Faults, Note{doubt.Place, fmt.Sprintf("--prune would delete %s, but %s", own.ID, doubt.Text)})
	}
}

// retyped returns the document that has declared a claimed user and now has another type of authentication, or nil.
func (p *Plan) retyped(own Claim) *Declared {
	for _, d := range p.files.Resources {
		if d.Kind == User && d.Mode == Managed && own.isFrom(d) {
			return d
		}
	}
	return nil
}

// isSpared reports whether the file of a claimed resource is still there, or may be. It then plans what happens instead.
func (p *Plan) isSpared(own Claim) bool {
	keep := func(format string, args ...any) {
		p.Changes = append(p.Changes, Change{ID: own.ID, Action: Keep, Reason: fmt.Sprintf(format, args...)})
	}
	switch d, label := p.fileOf(own), p.files.Label(); {
	case d != nil && d.Mode == Unmanaged:
	case own.Label != "" && p.files.StrimziCluster != "" && own.Label != label:
		p.held[own.ID] = true // The run for that label decides.
	case d != nil && d.skipped != "":
		p.held[own.ID] = true
		keep("still declared at %s, which is skipped: %s", d.Place, d.skipped)
	case d != nil && d.Mode == Paused:
		p.held[own.ID] = true
	case d != nil:
		keep("topicName may have renamed it, as at %s: apply gives it up, so delete it by hand once it is read", d.Place)
	case own.Label != "" && label != "" && own.Label != label:
		p.held[own.ID] = true
		keep("left the files, but had the label %s: --prune with --strimzi-cluster %[1]s deletes it", own.Label)
	default:
		return false
	}
	return true
}

// fileOf returns the document that has declared a claimed resource and now is skipped, paused or names another topic, or nil.
func (p *Plan) fileOf(own Claim) *Declared {
	if i := slices.IndexFunc(p.files.skipped, func(d *Declared) bool { return d.ID == own.ID }); i >= 0 {
		return p.files.skipped[i]
	}
	for _, d := range slices.Concat(p.files.Resources, p.files.skipped) {
		applied := d.Mode == Managed && d.skipped == ""
		switch {
		case d.Kind != own.Kind:
		case d.Kind == User && applied: // The old principal of a user whose authentication has changed must lose its rights.
		case own.isFrom(d):
			return d
		case own.Object == "" && applied && d.Name != d.object:
			// Old claims do not name their document, so any topicName that is new to this owner may have replaced this one.
			if _, known := p.ownClaim(d.ID); !known {
				return d
			}
		}
	}
	return nil
}

func isRight(item Item) bool { return item.Type == Password || item.Rule.Permission == acl.Allow }

// Rights counts the passwords and allowing ACLs that stay in force although the files do not grant them: those of declared users,
// and those of users that have left the files.
func (p *Plan) Rights() (declared, undeclared int) {
	declared = p.sharedRights
	for _, c := range p.Changes {
		for _, s := range c.Steps {
			switch {
			case s.Action != Keep || !isRight(s.Item):
			case c.Declared != nil:
				declared++
			default:
				undeclared++
			}
		}
	}
	return declared, undeclared
}

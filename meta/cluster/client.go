package cluster

import (
	"context"
	"fmt"

	"millrace/meta/config"
)

// Proposer replicates commands. *meta.Node implements it.
type Proposer interface {
	Propose(ctx context.Context, machine uint8, command []byte) (result []byte, err error)
}

// Client proposes commands and decodes their results. Its methods block until the command is applied and visible in Image. An
// error means that it is unknown whether the command was or will be applied; refusals are reported in the outcomes instead. A
// Client is safe for concurrent use.
type Client struct {
	proposer Proposer
	machine  uint8
	state    *Machine
}

// NewClient returns a client for the machine that is registered under the given number.
func NewClient(proposer Proposer, machine uint8, state *Machine) *Client {
	return &Client{proposer: proposer, machine: machine, state: state}
}

// Through returns a client for the same machine that uses a different proposer.
func (c *Client) Through(proposer Proposer) *Client { return NewClient(proposer, c.machine, c.state) }

// Image returns the newest image of this node.
func (c *Client) Image() *Image { return c.state.Image() }

func (c *Client) propose(ctx context.Context, command Command) ([]byte, error) {
	encoded := command.AppendCommand(nil)
	result, err := c.proposer.Propose(ctx, c.machine, encoded)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", commandKinds[encoded[0]].name, err)
	}
	return result, nil
}

// RegisterBroker registers a standalone broker.
func (c *Client) RegisterBroker(ctx context.Context, command RegisterBroker) (RegisterBrokerResult, error) {
	o, epoch, err := c.number(ctx, command)
	return RegisterBrokerResult{Outcome: o, Epoch: epoch}, err
}

// CreateTopics creates topics.
func (c *Client) CreateTopics(ctx context.Context, command CreateTopics) ([]CreateTopicResult, error) {
	b, err := c.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	return parseCreateTopicResults(b)
}

// DeleteTopics deletes topics.
func (c *Client) DeleteTopics(ctx context.Context, command DeleteTopics) ([]Outcome, error) {
	return c.outcomes(ctx, command)
}

// CreatePartitions adds partitions.
func (c *Client) CreatePartitions(ctx context.Context, command CreatePartitions) ([]Outcome, error) {
	return c.outcomes(ctx, command)
}

// AlterConfigs replaces configs.
func (c *Client) AlterConfigs(ctx context.Context, command AlterConfigs) ([]Outcome, error) {
	return c.outcomes(ctx, command)
}

// AlterQuotas changes quotas.
func (c *Client) AlterQuotas(ctx context.Context, command AlterQuotas) ([]Outcome, error) {
	return c.outcomes(ctx, command)
}

// AllocateProducerIDs reserves a block of producer IDs. Use ProducerIDs to get single IDs.
func (c *Client) AllocateProducerIDs(ctx context.Context, command AllocateProducerIDs) (AllocateProducerIDsResult, error) {
	o, first, err := c.number(ctx, command)
	return AllocateProducerIDsResult{Outcome: o, First: first}, err
}

// RaiseLeaderEpochs raises the epochs of all partitions that a node leads.
func (c *Client) RaiseLeaderEpochs(ctx context.Context, command RaiseLeaderEpochs) (RaiseLeaderEpochsResult, error) {
	o, partitions, err := c.number(ctx, command)
	return RaiseLeaderEpochsResult{Outcome: o, Partitions: partitions}, err
}

// RegisterMember registers a broker that is a member of a cluster.
func (c *Client) RegisterMember(ctx context.Context, command RegisterMember) (RegisterBrokerResult, error) {
	founding := c.Image().ClusterID == ""
	o, epoch, err := c.number(ctx, command)
	if founding && err == nil && !o.Failed() { // The first registration sets the level.
		err = c.requireLevel(ctx, c.Image().Level)
	}
	return RegisterBrokerResult{Outcome: o, Epoch: epoch}, err
}

// RaiseLevel raises the feature level. A command that would change nothing stays out of the log, which the previous release
// may have to read.
func (c *Client) RaiseLevel(ctx context.Context, command RaiseLevel) ([]Outcome, error) {
	if image := c.Image(); command.Level <= image.Level {
		return image.Check(command)
	}

	outcomes, err := c.outcomes(ctx, command)
	if err != nil || outcomes[0].Failed() {
		return outcomes, err
	}
	return outcomes, c.requireLevel(ctx, command.Level)
}

// RaiseToFloor raises the level to LevelFloor, unless it is there. keep becomes the default of config.KeepCompressed, so that the nodes'
// own settings can do without it. The caller must know that no node serves at a lower level. It may be repeated after any failure.
func (c *Client) RaiseToFloor(ctx context.Context, keep config.Keep) error {
	for image := c.Image(); image.Level < LevelFloor; image = c.Image() {
		outcomes, err := c.AlterConfigs(ctx, image.recordKeepDefault(keep))
		if err != nil {
			return err
		}
		if outcomes[0].Code == ErrConflict { // Another node is raising the level too.
			continue
		}

		// A release that lacks the level stops at either command, but names the level only at this one.
		if err := c.requireLevel(ctx, LevelFloor); err != nil {
			return err
		}
		_, err = c.propose(ctx, ForceLevel{Level: LevelFloor})
		return err
	}
	return nil
}

// requireLevel stops the releases that lack a level from replaying the log.
func (c *Client) requireLevel(ctx context.Context, level Level) error {
	if level < LevelRequired {
		return nil
	}
	_, err := c.propose(ctx, RequireLevel{Level: level})
	return err
}

// Operate applies a LevelCluster command that has no method of its own. It returns one outcome per item, or a single outcome if
// the command has no list. On a standalone broker these commands cannot change anything, so they are kept out of its log.
func (c *Client) Operate(ctx context.Context, command Command) ([]Outcome, error) {
	if image := c.Image(); !image.clustered {
		return image.Check(command)
	}
	return c.outcomes(ctx, command)
}

// Check returns the outcomes that Client.Operate would return for this image, without changing anything.
func (i *Image) Check(command Command) ([]Outcome, error) {
	return parseOutcomes(command.apply(newTransaction(i)))
}

// outcomes proposes a command whose result is a list of outcomes.
func (c *Client) outcomes(ctx context.Context, command Command) ([]Outcome, error) {
	b, err := c.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	return parseOutcomes(b)
}

// number proposes a command whose result is one outcome and a number.
func (c *Client) number(ctx context.Context, command Command) (Outcome, int64, error) {
	b, err := c.propose(ctx, command)
	if err != nil {
		return Outcome{}, 0, err
	}
	return parseNumber(b)
}

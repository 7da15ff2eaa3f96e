package cluster

import (
	"context"
	"fmt"
)

// Proposer replicates commands; *meta.Node is one.
type Proposer interface {
	Propose(ctx context.Context, machine uint8, command []byte) (result []byte, err error)
}

// Client proposes commands and reads their results. Its methods block until the command is applied, and
// then Image shows it. An error means that it is not known whether the command was or will be applied;
// what the cluster state refuses comes back in the outcomes. It is safe for concurrent use.
type Client struct {
	proposer Proposer
	machine  uint8
	state    *Machine
}

// NewClient returns a client for the machine that is registered under the given number.
func NewClient(proposer Proposer, machine uint8, state *Machine) *Client {
	return &Client{proposer: proposer, machine: machine, state: state}
}

// Through returns a client of the same machine that proposes in another way.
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

// RegisterBroker makes a broker known.
func (c *Client) RegisterBroker(ctx context.Context, command RegisterBroker) (RegisterBrokerResult, error) {
	o, epoch, err := c.number(ctx, command)
	return RegisterBrokerResult{Outcome: o, Epoch: epoch}, err
}

// CreateTopics makes topics.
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

// AllocateProducerIDs takes a block of producer ids; see ProducerIDs for single ones.
func (c *Client) AllocateProducerIDs(ctx context.Context, command AllocateProducerIDs) (AllocateProducerIDsResult, error) {
	o, first, err := c.number(ctx, command)
	return AllocateProducerIDsResult{Outcome: o, First: first}, err
}

// RaiseLeaderEpochs raises the epochs of all partitions that a node leads.
func (c *Client) RaiseLeaderEpochs(ctx context.Context, command RaiseLeaderEpochs) (RaiseLeaderEpochsResult, error) {
	o, partitions, err := c.number(ctx, command)
	return RaiseLeaderEpochsResult{Outcome: o, Partitions: partitions}, err
}

// RegisterMember makes a broker of a cluster known.
func (c *Client) RegisterMember(ctx context.Context, command RegisterMember) (RegisterBrokerResult, error) {
	o, epoch, err := c.number(ctx, command)
	return RegisterBrokerResult{Outcome: o, Epoch: epoch}, err
}

// RaiseLevel raises the feature level. A command that would change nothing stays out of the log, which the previous release
// may have to read.
func (c *Client) RaiseLevel(ctx context.Context, command RaiseLevel) ([]Outcome, error) {
	if image := c.Image(); command.Level <= image.Level {
		return image.Check(command)
	}
	return c.outcomes(ctx, command)
}

// Operate applies any other command of LevelCluster and returns an outcome per item, or one if it has no list. A single
// broker has nothing that they could change, and keeps them out of its log.
func (c *Client) Operate(ctx context.Context, command Command) ([]Outcome, error) {
	if image := c.Image(); !image.clustered {
		return image.Check(command)
	}
	return c.outcomes(ctx, command)
}

// Check tells what Client.Operate would answer for the image.
func (i *Image) Check(command Command) ([]Outcome, error) {
	return parseOutcomes(command.apply(newTransaction(i)))
}

func (c *Client) outcomes(ctx context.Context, command Command) ([]Outcome, error) {
	b, err := c.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	return parseOutcomes(b)
}

func (c *Client) number(ctx context.Context, command Command) (Outcome, int64, error) {
	b, err := c.propose(ctx, command)
	if err != nil {
		return Outcome{}, 0, err
	}
	return parseNumber(b)
}

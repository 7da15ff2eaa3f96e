package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

func runSarama(o options) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Net.TLS.Enable, config.Net.TLS.Config = true, o.tls
	login := &config.Net.SASL
	login.Enable, login.Mechanism = o.mechanism != "", sarama.SASLMechanism(o.mechanism)
	login.User, login.Password, login.TokenProvider = o.name, o.secret, token(o.secret)
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		if o.mechanism == sarama.SASLTypeSCRAMSHA512 {
			return &scramClient{hash: scram.SHA512}
		}
		return &scramClient{hash: scram.SHA256}
	}
	producer, err := sarama.NewSyncProducer([]string{o.addr}, config)
	check(err)
	group, err := sarama.NewConsumerGroup([]string{o.addr}, o.name, config)
	check(err)
	check(group.Consume(context.Background(), []string{o.name}, member{o, producer}))
	check(errors.Join(group.Close(), producer.Close()))
}

// member is a sarama.ConsumerGroupHandler.
type member struct {
	options
	producer sarama.SyncProducer
}

func (member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for round := range m.rounds {
		var batch []*sarama.ProducerMessage
		for i := range perRound {
			batch = append(batch, &sarama.ProducerMessage{Topic: m.name, Value: sarama.StringEncoder(fmt.Sprint(round*perRound + i))})
		}
		check(m.producer.SendMessages(batch))
		for range perRound {
			message, ok := <-claim.Messages()
			if !ok {
				check(errors.New("the group session ended early"))
			}
			fmt.Printf("%s\n", message.Value)
			session.MarkMessage(message, "")
		}
		time.Sleep(pause)
	}
	session.Commit()
	return nil
}

type token string

func (t token) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// scramClient supplies the SCRAM implementation that sarama leaves to its users.
type scramClient struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (s *scramClient) Begin(user, password, authorizationID string) error {
	client, err := s.hash.NewClient(user, password, authorizationID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

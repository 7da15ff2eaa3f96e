package broker_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/broker"
	"millrace/meta/config"
)

// A program embeds a broker, produces a record to it and reads the record back.
func Example() {
	dir, err := os.MkdirTemp("", "millrace")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	settings, err := config.ParseBroker(config.Settings{
		"log.dirs":              {Value: dir},
		"listeners":             {Value: "PLAINTEXT://127.0.0.1:0"}, // any free port
		"millrace.admin.listen": {Value: ""},                        // no admin page
	})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	b, err := broker.Open(ctx, settings, broker.Program{Version: "example"}, slog.New(slog.DiscardHandler))
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close(ctx)

	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addresses()...), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("greetings"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr(); err != nil {
		log.Fatal(err)
	}
	client.AddConsumeTopics("greetings")
	for _, record := range client.PollRecords(ctx, 1).Records() {
		fmt.Println(record.Offset, string(record.Value))
	}
	// Output: 0 hello
}

// For each line of JSON on standard input, the client in the argument produces a record and reads it back. Prints "ok" or the error.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"
)

type login struct {
	Address, Protocol, Mechanism, Secret, Keystore string
	Seconds                                        int
}

const topic, user = "secure", "alice"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (l login) tls() *tls.Config {
	if l.Protocol == "SASL_PLAINTEXT" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile("ca.crt")))
	if l.Keystore != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(l.Keystore, l.Keystore))}
	}
	return config
}

func (l login) repeat(produce func() int64) int64 {
	for end := time.Now().Add(time.Duration(l.Seconds) * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		produce()
	}
	return produce()
}

func withFranz(l login) []byte {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	options := []kgo.Opt{kgo.SeedBrokers(l.Address), kgo.DefaultProduceTopic(topic), kgo.DialTLSConfig(l.tls())}
	if l.Mechanism != "" {
		options = append(options, kgo.SASL(map[string]sasl.Mechanism{
			"PLAIN":         plain.Auth{User: user, Pass: l.Secret}.AsMechanism(),
			"SCRAM-SHA-256": scram.Auth{User: user, Pass: l.Secret}.AsSha256Mechanism(),
			"SCRAM-SHA-512": scram.Auth{User: user, Pass: l.Secret}.AsSha512Mechanism(),
			"OAUTHBEARER":   oauth.Auth{Token: l.Secret}.AsMechanism(),
		}[l.Mechanism]))
	}
	client := must(kgo.NewClient(options...))
	defer client.Close()
	must(0, client.Ping(ctx))
	offset := l.repeat(func() int64 { return must(client.ProduceSync(ctx, kgo.StringRecord("ok")).First()).Offset })
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}})
	fetches := client.PollRecords(ctx, 1)
	return must(fetches.Records(), fetches.Err())[0].Value
}

func (l login) Token() (*sarama.AccessToken, error) { return &sarama.AccessToken{Token: l.Secret}, nil }

type conversation struct {
	*xdg.ClientConversation
	hash xdg.HashGeneratorFcn
}

func (c *conversation) Begin(user, password, identity string) error {
	c.ClientConversation = must(c.hash.NewClient(user, password, identity)).NewConversation()
	return nil
}

func withSarama(l login) []byte {
	config := sarama.NewConfig()
	config.Version, config.Metadata.Retry.Max = sarama.V3_6_0_0, 0
	config.Producer.Return.Successes, config.Producer.Retry.Max, config.Producer.RequiredAcks = true, 0, sarama.WaitForAll
	config.Net.TLS.Enable, config.Net.TLS.Config = l.tls() != nil, l.tls()
	own := &config.Net.SASL
	own.Enable, own.Mechanism, own.User, own.Password, own.TokenProvider = l.Mechanism != "", sarama.SASLMechanism(l.Mechanism), user, l.Secret, l
	own.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &conversation{hash: map[string]xdg.HashGeneratorFcn{"SCRAM-SHA-256": xdg.SHA256, "SCRAM-SHA-512": xdg.SHA512}[l.Mechanism]}
	}
	client := must(sarama.NewClient([]string{l.Address}, config))
	defer client.Close()
	producer := must(sarama.NewSyncProducerFromClient(client))
	defer producer.Close()
	offset := l.repeat(func() int64 {
		_, offset, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("ok")})
		return must(offset, err)
	})
	partition := must(must(sarama.NewConsumerFromClient(client)).ConsumePartition(topic, 0, offset))
	defer partition.Close()
	return (<-partition.Messages()).Value
}

func main() {
	client := map[string]func(login) []byte{"franz-go": withFranz, "sarama": withSarama}[os.Args[1]]
	for input := json.NewDecoder(os.Stdin); input.More(); {
		func() {
			defer func() {
				if err := recover(); err != nil {
					fmt.Printf("%q\n", fmt.Sprint(err))
				}
			}()
			var l login
			must(0, input.Decode(&l))
			fmt.Println(string(client(l)))
		}()
	}
}

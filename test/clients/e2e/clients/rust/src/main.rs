//! The crate kafka-protocol as a client of one broker; e2e/snappy_test.go says what its arguments mean.

use std::io::{Read, Write};
use std::net::TcpStream;

use anyhow::{bail, ensure, Result};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest, RequestHeader, ResponseHeader, TopicName};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use kafka_protocol::records::{Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType};

const VERSION: i16 = 11;
const BATCH_RECORDS: i64 = 1000;

fn value(offset: i64) -> Bytes {
    format!("record {offset} ").repeat(20).into()
}

fn call<R: Request>(conn: &mut TcpStream, request: R) -> Result<R::Response> {
    let mut frame = BytesMut::new();
    let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(VERSION);
    header.encode(&mut frame, R::header_version(VERSION))?;
    request.encode(&mut frame, VERSION)?;
    conn.write_all(&[&(frame.len() as u32).to_be_bytes(), &frame[..]].concat())?;

    let mut length = [0; 4];
    conn.read_exact(&mut length)?;
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    conn.read_exact(&mut response)?;
    let mut response = Bytes::from(response);
    ResponseHeader::decode(&mut response, R::Response::header_version(VERSION))?;
    R::Response::decode(&mut response, VERSION)
}

fn produce(conn: &mut TcpStream, topic: &TopicName, first: i64) -> Result<i64> {
    let record = |delta: i64| Record {
        transactional: false,
        control: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: delta,
        sequence: delta as i32 - 1, // The encoder begins a new batch where sequences and offsets do not advance together.
        timestamp: 1,
        key: None,
        value: Some(value(first + delta)),
        headers: Default::default(),
    };
    let records: Vec<Record> = (0..BATCH_RECORDS).map(record).collect();
    let mut batch = BytesMut::new();
    RecordBatchEncoder::encode(&mut batch, &records, &RecordEncodeOptions { version: 2, compression: Compression::Snappy })?;

    let partition = PartitionProduceData::default().with_records(Some(batch.freeze()));
    let topic = TopicProduceData::default().with_name(topic.clone()).with_partition_data(vec![partition]);
    let response = call(conn, ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic]))?;
    let code = response.responses[0].partition_responses[0].error_code;
    ensure!(code == 0, "error {code}");
    Ok(first + BATCH_RECORDS)
}

fn consume(conn: &mut TcpStream, topic: &TopicName, mut next: i64) -> Result<i64> {
    let partition = FetchPartition::default().with_fetch_offset(next).with_partition_max_bytes(16 << 20);
    let topic = FetchTopic::default().with_topic(topic.clone()).with_partitions(vec![partition]);
    let response = call(conn, FetchRequest::default().with_min_bytes(1).with_max_wait_ms(500).with_topics(vec![topic]))?;
    let partition = &response.responses[0].partitions[0];
    ensure!(partition.error_code == 0, "error {}", partition.error_code);

    for batch in RecordBatchDecoder::decode_all(&mut partition.records.clone().unwrap_or_default())? {
        ensure!(batch.compression == Compression::Snappy, "the batch at offset {next} has {:?}", batch.compression);
        for record in batch.records {
            ensure!(record.offset == next && record.value == Some(value(next)), "{record:?} where {next} belongs");
            next += 1;
        }
    }
    Ok(next)
}

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let [_, what, addr, topic, count] = &args[..] else { bail!("arguments: produce|consume ADDR TOPIC COUNT") };
    let step = if what == "produce" { produce } else { consume };
    let topic = TopicName(StrBytes::from_string(topic.clone()));
    let mut conn = TcpStream::connect(addr)?;
    let mut next = 0;
    while next < count.parse()? {
        next = step(&mut conn, &topic, next)?;
    }
    println!("{next}");
    Ok(())
}

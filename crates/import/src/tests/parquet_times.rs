//! Times in Parquet, with and without a zone.

use std::sync::Arc;

use parquet::data_type::{FixedLenByteArrayType, Int64Type};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;

use super::*;

/// Writes one row. `levels` is 1 if the time stands in a list.
fn write_parquet(time_field: &str, time: i64, levels: i16) -> Vec<u8> {
    let schema = format!("message m {{ required int64 user; required int64 item; {time_field} }}");
    let schema = Arc::new(parse_message_type(&schema).unwrap());
    let mut file = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
    let mut group = file.next_row_group().unwrap();
    for (value, level) in [(1, 0), (2, 0), (time, levels)] {
        let mut column = group.next_column().unwrap().unwrap();
        column.typed::<Int64Type>().write_batch(&[value], Some(&[level]), Some(&[0])).unwrap();
        column.close().unwrap();
    }
    group.close().unwrap();
    file.into_inner().unwrap()
}

#[test]
fn local_times_take_the_given_zone() {
    for (unit, per_second) in [("MILLIS", 1000), ("MICROS", 1_000_000), ("NANOS", 1_000_000_000)] {
        for (is_utc, hour) in [(true, 14), (false, 12)] {
            let plain = format!("required int64 time (TIMESTAMP({unit},{is_utc}));");
            let listed = format!(
                "required group events (LIST) {{ repeated group list {{ required group element {{ {plain} }} }} }}"
            );
            for (field, levels) in [(&plain, 0), (&listed, 1)] {
                let found =
                    show_events(write_parquet(field, 1_795_183_320 * per_second, levels), "zone:2");
                assert_eq!(found, format!("1 2 view 2026-11-20T{hour}:02:00Z"), "{field}");
            }
        }
    }
}

#[test]
fn a_column_of_intervals_is_left_out() {
    let field = "required fixed_len_byte_array(12) pause (INTERVAL);";
    let schema = format!("message m {{ required int64 user; required int64 item; {field} }}");
    let schema = Arc::new(parse_message_type(&schema).unwrap());
    let mut file = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
    let mut group = file.next_row_group().unwrap();
    for value in [1, 2] {
        let mut column = group.next_column().unwrap().unwrap();
        column.typed::<Int64Type>().write_batch(&[value], None, None).unwrap();
        column.close().unwrap();
    }
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<FixedLenByteArrayType>().write_batch(&[vec![0; 12].into()], None, None).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    assert_eq!(show_events(file.into_inner().unwrap(), ""), "1 2 view");
}

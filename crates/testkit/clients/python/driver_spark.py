"""A query of Spark Structured Streaming that prints the records of a topic, in the line protocol of the drivers."""

import os
import sys
from pathlib import Path

import lines
from pyspark.sql import DataFrame, SparkSession  # type: ignore[import-not-found, unused-ignore]


def print_batch(batch: DataFrame, _number: int) -> None:
    for row in batch.collect():
        lines.emit("rec", p=row["partition"], o=row["offset"], v=row["value"].decode())


def session(directory: str, java_option: str) -> SparkSession:
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    os.environ["PYSPARK_PYTHON"] = sys.executable
    return (
        SparkSession.builder.master("local[1]")
        .config("spark.ui.enabled", "false")
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.driver.extraClassPath", str(Path(__file__).with_name("libs") / "*"))
        .config("spark.driver.extraJavaOptions", f"-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData {java_option}")
        .config("spark.sql.warehouse.dir", f"{directory}/warehouse")
        .getOrCreate()
    )


def main() -> None:
    spec, stop = lines.Spec(), lines.stop_signal()
    directory, java_option = spec.settings.pop("directory"), spec.settings.pop("java.option")
    source = session(directory, java_option).readStream.format("kafka").options(**spec.settings)
    source = source.option("kafka.bootstrap.servers", spec.bootstrap).option("subscribe", spec.topic)
    sink = source.option("startingOffsets", "earliest").load().writeStream.foreachBatch(print_batch)
    query = sink.option("checkpointLocation", f"{directory}/checkpoint").start()
    while query.isActive and not stop.wait(0.1):
        pass
    if failure := query.exception():
        lines.error(failure, fatal=True)
    # The JVM ends when its input closes.
    lines.finish()


if __name__ == "__main__":
    main()

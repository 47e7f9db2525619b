/* AWS response shapes, written by tools/step_functions_mocks.py from botocore 1.41.2.
 *
 * mock.c explains the notation. */
#include "api/stepfunctions/mock.h"

/* clang-format off */
const struct states_shape states_shapes[] = {
    {"events:putEvents", "@events.PutEventsResponse"},
    {"eventbridge:putEvents", "@events.PutEventsResponse"},
    {"events.PutEventsResponse",
     "FailedEntryCount:n Entries:[@events.PutEventsResultEntry"},
    {"events.PutEventsResultEntry",
     "EventId:s-64 ErrorCode:s ErrorMessage:s"},
    {"lambda:invoke", "@lambda.InvocationResponse"},
    {"lambda:getFunction", "@lambda.GetFunctionResponse"},
    {"lambda:getFunctionConfiguration", "@lambda.FunctionConfiguration"},
    {"lambda.InvocationResponse",
     "StatusCode:n FunctionError:s LogResult:s Payload:a ExecutedVersion:s1-1024"},
    {"lambda.GetFunctionResponse",
     "Configuration:@lambda.FunctionConfiguration Code:@lambda.FunctionCodeLocation Tags:{s "
     "TagsError:@lambda.TagsError Concurrency:@lambda.Concurrency"},
    {"lambda.FunctionConfiguration",
     "FunctionName:s1-170 FunctionArn:s Runtime:@lambda.Runtime Role:s Handler:s0-128 "
     "CodeSize:n Description:s0-256 Timeout:n1- MemorySize:n128-10240 LastModified:s "
     "CodeSha256:s Version:s1-1024 VpcConfig:@lambda.VpcConfigResponse "
     "DeadLetterConfig:@lambda.DeadLetterConfig Environment:@lambda.EnvironmentResponse "
     "KMSKeyArn:s TracingConfig:@lambda.TracingConfigResponse MasterArn:s RevisionId:s "
     "Layers:[@lambda.Layer State:@lambda.State StateReason:s "
     "StateReasonCode:@lambda.StateReasonCode LastUpdateStatus:@lambda.LastUpdateStatus "
     "LastUpdateStatusReason:s LastUpdateStatusReasonCode:@lambda.LastUpdateStatusReasonCode "
     "FileSystemConfigs:[@lambda.FileSystemConfig PackageType:@lambda.PackageType "
     "ImageConfigResponse:@lambda.ImageConfigResponse SigningProfileVersionArn:s "
     "SigningJobArn:s Architectures:[@lambda.Architecture "
     "EphemeralStorage:@lambda.EphemeralStorage SnapStart:@lambda.SnapStartResponse "
     "RuntimeVersionConfig:@lambda.RuntimeVersionConfig LoggingConfig:@lambda.LoggingConfig "
     "TenancyConfig:@lambda.TenancyConfig"},
    {"lambda.Runtime",
     "|nodejs|nodejs4.3|nodejs6.10|nodejs8.10|nodejs10.x|nodejs12.x|nodejs14.x|nodejs16.x|"
     "java8|java8.al2|java11|python2.7|python3.6|python3.7|python3.8|python3.9|dotnetcore1.0|"
     "dotnetcore2.0|dotnetcore2.1|dotnetcore3.1|dotnet6|dotnet8|nodejs4.3-edge|go1.x|ruby2.5|"
     "ruby2.7|provided|provided.al2|nodejs18.x|python3.10|java17|ruby3.2|ruby3.3|ruby3.4|"
     "python3.11|nodejs20.x|provided.al2023|python3.12|java21|python3.13|nodejs22.x|nodejs24.x|"
     "python3.14|java25|"},
    {"lambda.VpcConfigResponse",
     "SubnetIds:[s SecurityGroupIds:[s VpcId:s Ipv6AllowedForDualStack:b"},
    {"lambda.DeadLetterConfig",
     "TargetArn:s"},
    {"lambda.EnvironmentResponse",
     "Variables:{s Error:@lambda.EnvironmentError"},
    {"lambda.EnvironmentError",
     "ErrorCode:s Message:s"},
    {"lambda.TracingConfigResponse",
     "Mode:@lambda.TracingMode"},
    {"lambda.TracingMode",
     "|Active|PassThrough|"},
    {"lambda.Layer",
     "Arn:s1-140 CodeSize:n SigningProfileVersionArn:s SigningJobArn:s"},
    {"lambda.State",
     "|Pending|Active|Inactive|Failed|"},
    {"lambda.StateReasonCode",
     "|Idle|Creating|Restoring|EniLimitExceeded|InsufficientRolePermissions|"
     "InvalidConfiguration|InternalError|SubnetOutOfIPAddresses|InvalidSubnet|"
     "InvalidSecurityGroup|ImageDeleted|ImageAccessDenied|InvalidImage|KMSKeyAccessDenied|"
     "KMSKeyNotFound|InvalidStateKMSKey|DisabledKMSKey|EFSIOError|EFSMountConnectivityError|"
     "EFSMountFailure|EFSMountTimeout|InvalidRuntime|InvalidZipFileException|FunctionError|"},
    {"lambda.LastUpdateStatus",
     "|Successful|Failed|InProgress|"},
    {"lambda.LastUpdateStatusReasonCode",
     "|EniLimitExceeded|InsufficientRolePermissions|InvalidConfiguration|InternalError|"
     "SubnetOutOfIPAddresses|InvalidSubnet|InvalidSecurityGroup|ImageDeleted|ImageAccessDenied|"
     "InvalidImage|KMSKeyAccessDenied|KMSKeyNotFound|InvalidStateKMSKey|DisabledKMSKey|"
     "EFSIOError|EFSMountConnectivityError|EFSMountFailure|EFSMountTimeout|InvalidRuntime|"
     "InvalidZipFileException|FunctionError|"},
    {"lambda.FileSystemConfig",
     "!Arn:s0-200 !LocalMountPath:s0-160"},
    {"lambda.PackageType",
     "|Zip|Image|"},
    {"lambda.ImageConfigResponse",
     "ImageConfig:@lambda.ImageConfig Error:@lambda.ImageConfigError"},
    {"lambda.ImageConfig",
     "EntryPoint:[s Command:[s WorkingDirectory:s0-1000"},
    {"lambda.ImageConfigError",
     "ErrorCode:s Message:s"},
    {"lambda.Architecture",
     "|x86_64|arm64|"},
    {"lambda.EphemeralStorage",
     "!Size:n512-10240"},
    {"lambda.SnapStartResponse",
     "ApplyOn:@lambda.SnapStartApplyOn OptimizationStatus:@lambda.SnapStartOptimizationStatus"},
    {"lambda.SnapStartApplyOn",
     "|PublishedVersions|None|"},
    {"lambda.SnapStartOptimizationStatus",
     "|On|Off|"},
    {"lambda.RuntimeVersionConfig",
     "RuntimeVersionArn:s26-2048 Error:@lambda.RuntimeVersionError"},
    {"lambda.RuntimeVersionError",
     "ErrorCode:s Message:s"},
    {"lambda.LoggingConfig",
     "LogFormat:@lambda.LogFormat ApplicationLogLevel:@lambda.ApplicationLogLevel "
     "SystemLogLevel:@lambda.SystemLogLevel LogGroup:s1-512"},
    {"lambda.LogFormat",
     "|JSON|Text|"},
    {"lambda.ApplicationLogLevel",
     "|TRACE|DEBUG|INFO|WARN|ERROR|FATAL|"},
    {"lambda.SystemLogLevel",
     "|DEBUG|INFO|WARN|"},
    {"lambda.TenancyConfig",
     "!TenantIsolationMode:@lambda.TenantIsolationMode"},
    {"lambda.TenantIsolationMode",
     "|PER_TENANT|"},
    {"lambda.FunctionCodeLocation",
     "RepositoryType:s Location:s ImageUri:s ResolvedImageUri:s SourceKMSKeyArn:s"},
    {"lambda.TagsError",
     "!ErrorCode:s10-21 !Message:s84-1000"},
    {"lambda.Concurrency",
     "ReservedConcurrentExecutions:n0-"},
    {"dynamodb:getItem", "@dynamodb.GetItemOutput"},
    {"dynamodb:putItem", "@dynamodb.PutItemOutput"},
    {"dynamodb:updateItem", "@dynamodb.UpdateItemOutput"},
    {"dynamodb:deleteItem", "@dynamodb.DeleteItemOutput"},
    {"dynamodb:query", "@dynamodb.QueryOutput"},
    {"dynamodb:scan", "@dynamodb.ScanOutput"},
    {"dynamodb.GetItemOutput",
     "Item:{@dynamodb.AttributeValue ConsumedCapacity:@dynamodb.ConsumedCapacity"},
    {"dynamodb.AttributeValue",
     "S:s N:s B:s SS:[s NS:[s BS:[s M:{@dynamodb.AttributeValue L:[@dynamodb.AttributeValue "
     "NULL:b BOOL:b"},
    {"dynamodb.ConsumedCapacity",
     "TableName:s1-1024 CapacityUnits:n ReadCapacityUnits:n WriteCapacityUnits:n "
     "Table:@dynamodb.Capacity LocalSecondaryIndexes:{@dynamodb.Capacity "
     "GlobalSecondaryIndexes:{@dynamodb.Capacity"},
    {"dynamodb.Capacity",
     "ReadCapacityUnits:n WriteCapacityUnits:n CapacityUnits:n"},
    {"dynamodb.PutItemOutput",
     "Attributes:{@dynamodb.AttributeValue ConsumedCapacity:@dynamodb.ConsumedCapacity "
     "ItemCollectionMetrics:@dynamodb.ItemCollectionMetrics"},
    {"dynamodb.ItemCollectionMetrics",
     "ItemCollectionKey:{@dynamodb.AttributeValue SizeEstimateRangeGB:[n"},
    {"dynamodb.UpdateItemOutput",
     "Attributes:{@dynamodb.AttributeValue ConsumedCapacity:@dynamodb.ConsumedCapacity "
     "ItemCollectionMetrics:@dynamodb.ItemCollectionMetrics"},
    {"dynamodb.DeleteItemOutput",
     "Attributes:{@dynamodb.AttributeValue ConsumedCapacity:@dynamodb.ConsumedCapacity "
     "ItemCollectionMetrics:@dynamodb.ItemCollectionMetrics"},
    {"dynamodb.QueryOutput",
     "Items:[{@dynamodb.AttributeValue Count:n ScannedCount:n "
     "LastEvaluatedKey:{@dynamodb.AttributeValue ConsumedCapacity:@dynamodb.ConsumedCapacity"},
    {"dynamodb.ScanOutput",
     "Items:[{@dynamodb.AttributeValue Count:n ScannedCount:n "
     "LastEvaluatedKey:{@dynamodb.AttributeValue ConsumedCapacity:@dynamodb.ConsumedCapacity"},
    {"s3:getObject", "@s3.GetObjectOutput"},
    {"s3:putObject", "@s3.PutObjectOutput"},
    {"s3:headObject", "@s3.HeadObjectOutput"},
    {"s3:deleteObject", "@s3.DeleteObjectOutput"},
    {"s3:copyObject", "@s3.CopyObjectOutput"},
    {"s3:listObjectsV2", "@s3.ListObjectsV2Output"},
    {"s3:listBuckets", "@s3.ListBucketsOutput"},
    {"s3.GetObjectOutput",
     "Body:s DeleteMarker:b AcceptRanges:s Expiration:s Restore:s LastModified:s "
     "ContentLength:n ETag:s ChecksumCRC32:s ChecksumCRC32C:s ChecksumCRC64NVME:s "
     "ChecksumSHA1:s ChecksumSHA256:s ChecksumType:@s3.ChecksumType MissingMeta:n VersionId:s "
     "CacheControl:s ContentDisposition:s ContentEncoding:s ContentLanguage:s ContentRange:s "
     "ContentType:s Expires:s WebsiteRedirectLocation:s "
     "ServerSideEncryption:@s3.ServerSideEncryption Metadata:{s SSECustomerAlgorithm:s "
     "SSECustomerKeyMD5:s SSEKMSKeyId:s BucketKeyEnabled:b StorageClass:@s3.StorageClass "
     "RequestCharged:@s3.RequestCharged ReplicationStatus:@s3.ReplicationStatus PartsCount:n "
     "TagCount:n ObjectLockMode:@s3.ObjectLockMode ObjectLockRetainUntilDate:s "
     "ObjectLockLegalHoldStatus:@s3.ObjectLockLegalHoldStatus"},
    {"s3.ChecksumType",
     "|COMPOSITE|FULL_OBJECT|"},
    {"s3.ServerSideEncryption",
     "|AES256|aws:fsx|aws:kms|aws:kms:dsse|"},
    {"s3.StorageClass",
     "|STANDARD|REDUCED_REDUNDANCY|STANDARD_IA|ONEZONE_IA|INTELLIGENT_TIERING|GLACIER|"
     "DEEP_ARCHIVE|OUTPOSTS|GLACIER_IR|SNOW|EXPRESS_ONEZONE|FSX_OPENZFS|"},
    {"s3.RequestCharged",
     "|requester|"},
    {"s3.ReplicationStatus",
     "|COMPLETE|PENDING|FAILED|REPLICA|COMPLETED|"},
    {"s3.ObjectLockMode",
     "|GOVERNANCE|COMPLIANCE|"},
    {"s3.ObjectLockLegalHoldStatus",
     "|ON|OFF|"},
    {"s3.PutObjectOutput",
     "Expiration:s ETag:s ChecksumCRC32:s ChecksumCRC32C:s ChecksumCRC64NVME:s ChecksumSHA1:s "
     "ChecksumSHA256:s ChecksumType:@s3.ChecksumType "
     "ServerSideEncryption:@s3.ServerSideEncryption VersionId:s SSECustomerAlgorithm:s "
     "SSECustomerKeyMD5:s SSEKMSKeyId:s SSEKMSEncryptionContext:s BucketKeyEnabled:b Size:n "
     "RequestCharged:@s3.RequestCharged"},
    {"s3.HeadObjectOutput",
     "DeleteMarker:b AcceptRanges:s Expiration:s Restore:s ArchiveStatus:@s3.ArchiveStatus "
     "LastModified:s ContentLength:n ChecksumCRC32:s ChecksumCRC32C:s ChecksumCRC64NVME:s "
     "ChecksumSHA1:s ChecksumSHA256:s ChecksumType:@s3.ChecksumType ETag:s MissingMeta:n "
     "VersionId:s CacheControl:s ContentDisposition:s ContentEncoding:s ContentLanguage:s "
     "ContentType:s ContentRange:s Expires:s WebsiteRedirectLocation:s "
     "ServerSideEncryption:@s3.ServerSideEncryption Metadata:{s SSECustomerAlgorithm:s "
     "SSECustomerKeyMD5:s SSEKMSKeyId:s BucketKeyEnabled:b StorageClass:@s3.StorageClass "
     "RequestCharged:@s3.RequestCharged ReplicationStatus:@s3.ReplicationStatus PartsCount:n "
     "TagCount:n ObjectLockMode:@s3.ObjectLockMode ObjectLockRetainUntilDate:s "
     "ObjectLockLegalHoldStatus:@s3.ObjectLockLegalHoldStatus"},
    {"s3.ArchiveStatus",
     "|ARCHIVE_ACCESS|DEEP_ARCHIVE_ACCESS|"},
    {"s3.DeleteObjectOutput",
     "DeleteMarker:b VersionId:s RequestCharged:@s3.RequestCharged"},
    {"s3.CopyObjectOutput",
     "CopyObjectResult:@s3.CopyObjectResult Expiration:s CopySourceVersionId:s VersionId:s "
     "ServerSideEncryption:@s3.ServerSideEncryption SSECustomerAlgorithm:s SSECustomerKeyMD5:s "
     "SSEKMSKeyId:s SSEKMSEncryptionContext:s BucketKeyEnabled:b "
     "RequestCharged:@s3.RequestCharged"},
    {"s3.CopyObjectResult",
     "ETag:s LastModified:s ChecksumType:@s3.ChecksumType ChecksumCRC32:s ChecksumCRC32C:s "
     "ChecksumCRC64NVME:s ChecksumSHA1:s ChecksumSHA256:s"},
    {"s3.ListObjectsV2Output",
     "IsTruncated:b Contents:[@s3.Object Name:s Prefix:s Delimiter:s MaxKeys:n "
     "CommonPrefixes:[@s3.CommonPrefix EncodingType:@s3.EncodingType KeyCount:n "
     "ContinuationToken:s NextContinuationToken:s StartAfter:s "
     "RequestCharged:@s3.RequestCharged"},
    {"s3.Object",
     "Key:s1- LastModified:s ETag:s ChecksumAlgorithm:[@s3.ChecksumAlgorithm "
     "ChecksumType:@s3.ChecksumType Size:n StorageClass:@s3.ObjectStorageClass Owner:@s3.Owner "
     "RestoreStatus:@s3.RestoreStatus"},
    {"s3.ChecksumAlgorithm",
     "|CRC32|CRC32C|SHA1|SHA256|CRC64NVME|"},
    {"s3.ObjectStorageClass",
     "|STANDARD|REDUCED_REDUNDANCY|GLACIER|STANDARD_IA|ONEZONE_IA|INTELLIGENT_TIERING|"
     "DEEP_ARCHIVE|OUTPOSTS|GLACIER_IR|SNOW|EXPRESS_ONEZONE|FSX_OPENZFS|"},
    {"s3.Owner",
     "DisplayName:s ID:s"},
    {"s3.RestoreStatus",
     "IsRestoreInProgress:b RestoreExpiryDate:s"},
    {"s3.CommonPrefix",
     "Prefix:s"},
    {"s3.EncodingType",
     "|url|"},
    {"s3.ListBucketsOutput",
     "Buckets:[@s3.Bucket Owner:@s3.Owner ContinuationToken:s Prefix:s"},
    {"s3.Bucket",
     "Name:s CreationDate:s BucketRegion:s BucketArn:s1-128"},
    {"kms:encrypt", "@kms.EncryptResponse"},
    {"kms:decrypt", "@kms.DecryptResponse"},
    {"kms:generateDataKey", "@kms.GenerateDataKeyResponse"},
    {"kms.EncryptResponse",
     "CiphertextBlob:s1-6144 KeyId:s1-2048 EncryptionAlgorithm:@kms.EncryptionAlgorithmSpec"},
    {"kms.EncryptionAlgorithmSpec",
     "|SYMMETRIC_DEFAULT|RSAES_OAEP_SHA_1|RSAES_OAEP_SHA_256|SM2PKE|"},
    {"kms.DecryptResponse",
     "KeyId:s1-2048 Plaintext:s1-4096 EncryptionAlgorithm:@kms.EncryptionAlgorithmSpec "
     "CiphertextForRecipient:s1-6144 KeyMaterialId:s64-64"},
    {"kms.GenerateDataKeyResponse",
     "CiphertextBlob:s1-6144 Plaintext:s1-4096 KeyId:s1-2048 CiphertextForRecipient:s1-6144 "
     "KeyMaterialId:s64-64"},
    {"sqs:sendMessage", "@sqs.SendMessageResult"},
    {"sqs:receiveMessage", "@sqs.ReceiveMessageResult"},
    {"sqs:getQueueUrl", "@sqs.GetQueueUrlResult"},
    {"sqs.SendMessageResult",
     "MD5OfMessageBody:s MD5OfMessageAttributes:s MD5OfMessageSystemAttributes:s MessageId:s "
     "SequenceNumber:s"},
    {"sqs.ReceiveMessageResult",
     "Messages:[@sqs.Message"},
    {"sqs.Message",
     "MessageId:s ReceiptHandle:s MD5OfBody:s Body:s Attributes:{s MD5OfMessageAttributes:s "
     "MessageAttributes:{@sqs.MessageAttributeValue"},
    {"sqs.MessageAttributeValue",
     "StringValue:s BinaryValue:s StringListValues:[s BinaryListValues:[s !DataType:s"},
    {"sqs.GetQueueUrlResult",
     "QueueUrl:s"},
    {"sns:publish", "@sns.PublishResponse"},
    {"sns.PublishResponse",
     "MessageId:s SequenceNumber:s"},
    {"states:startExecution", "@stepfunctions.StartExecutionOutput"},
    {"sfn:startExecution", "@stepfunctions.StartExecutionOutput"},
    {"states:startSyncExecution", "@stepfunctions.StartSyncExecutionOutput"},
    {"sfn:startSyncExecution", "@stepfunctions.StartSyncExecutionOutput"},
    {"states:describeExecution", "@stepfunctions.DescribeExecutionOutput"},
    {"sfn:describeExecution", "@stepfunctions.DescribeExecutionOutput"},
    {"stepfunctions.StartExecutionOutput",
     "!ExecutionArn:s1-256 !StartDate:s"},
    {"stepfunctions.StartSyncExecutionOutput",
     "!ExecutionArn:s1-256 StateMachineArn:s1-256 Name:s1-80 !StartDate:s !StopDate:s "
     "!Status:@stepfunctions.SyncExecutionStatus Error:s0-256 Cause:s0-32768 Input:s-262144 "
     "InputDetails:@stepfunctions.CloudWatchEventsExecutionDataDetails Output:s-262144 "
     "OutputDetails:@stepfunctions.CloudWatchEventsExecutionDataDetails TraceHeader:s0-256 "
     "BillingDetails:@stepfunctions.BillingDetails"},
    {"stepfunctions.SyncExecutionStatus",
     "|SUCCEEDED|FAILED|TIMED_OUT|"},
    {"stepfunctions.CloudWatchEventsExecutionDataDetails",
     "Included:b"},
    {"stepfunctions.BillingDetails",
     "BilledMemoryUsedInMB:n0- BilledDurationInMilliseconds:n0-"},
    {"stepfunctions.DescribeExecutionOutput",
     "!ExecutionArn:s1-256 !StateMachineArn:s1-256 Name:s1-80 "
     "!Status:@stepfunctions.ExecutionStatus !StartDate:s StopDate:s Input:s-262144 "
     "InputDetails:@stepfunctions.CloudWatchEventsExecutionDataDetails Output:s-262144 "
     "OutputDetails:@stepfunctions.CloudWatchEventsExecutionDataDetails TraceHeader:s0-256 "
     "MapRunArn:s1-2000 Error:s0-256 Cause:s0-32768 StateMachineVersionArn:s1-256 "
     "StateMachineAliasArn:s1-256 RedriveCount:n RedriveDate:s "
     "RedriveStatus:@stepfunctions.ExecutionRedriveStatus RedriveStatusReason:s-262144"},
    {"stepfunctions.ExecutionStatus",
     "|RUNNING|SUCCEEDED|FAILED|TIMED_OUT|ABORTED|PENDING_REDRIVE|"},
    {"stepfunctions.ExecutionRedriveStatus",
     "|REDRIVABLE|NOT_REDRIVABLE|REDRIVABLE_BY_MAP_RUN|"},
    {"secretsmanager:getSecretValue", "@secretsmanager.GetSecretValueResponse"},
    {"secretsmanager.GetSecretValueResponse",
     "ARN:s20-2048 Name:s1-256 VersionId:s32-64 SecretBinary:s1-65536 SecretString:s1-65536 "
     "VersionStages:[s1-256 CreatedDate:s"},
    {"ssm:getParameter", "@ssm.GetParameterResult"},
    {"ssm.GetParameterResult",
     "Parameter:@ssm.Parameter"},
    {"ssm.Parameter",
     "Name:s1-2048 Type:@ssm.ParameterType Value:s Version:n Selector:s0-128 SourceResult:s "
     "LastModifiedDate:s ARN:s DataType:s0-128"},
    {"ssm.ParameterType",
     "|String|StringList|SecureString|"},
    {NULL, NULL},
};
